package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
)

// CallerOf returns the authenticated caller of a request.
func CallerOf(ctx context.Context) access.Caller { return callerOf(ctx) }

// AllowedHere is like Allowed. If the path of r names a repository, a build or a job, a person must also have the
// route's role on that repository.
func AllowedHere(r *http.Request, route string) bool {
	ctx, repo := r.Context(), r.PathValue("repo")
	if id, ok := buildInPath(r); ok && stateOf(ctx) != nil {
		if b, ok := stateOf(ctx).Build(id); ok {
			repo = b.Commit.Repo
		}
	}
	caller, need := callerOf(ctx), routeAccess[route]
	return Allowed(ctx, route) &&
		(repo == "" || !caller.IsPerson() || need.Role == "" || caller.RoleOn(repo).Allows(need.Role))
}

// lostRole reports whether a person has lost a role on any repository since a stream or shell was opened. Roles above
// the route's count too, because some shells require the role admin.
func lostRole(then, now access.Caller) bool {
	return slices.ContainsFunc(then.Roles, func(had fsm.RoleBinding) bool {
		has, ok := fsm.MergeBindings(now.Roles, had.Role)
		switch {
		case !ok:
			return true
		case len(has.Repos) == 0, slices.Equal(had.Repos, has.Repos):
			return false
		}
		return len(had.Repos) == 0 ||
			slices.ContainsFunc(had.Repos, func(repo string) bool { return !fsm.Covers(has.Repos, repo) })
	})
}

// hiddenOrRefused returns the Problem for an item of a repository on which the caller lacks the route's role. A person
// with a lower role there gets 403. Other callers get notFound, which does not reveal that the item exists.
func hiddenOrRefused(ctx context.Context, repo string, notFound *Problem) *Problem {
	if c := callerOf(ctx); repo != "" && !c.CanSee(repo) && c.RoleOn(repo) != "" {
		return roleTooLow(c, repo)
	}
	return notFound
}

// roleTooLow returns a 403 Problem for a person who lacks the route's role on a repository.
func roleTooLow(c access.Caller, repo string) *Problem {
	target, has := "repository "+repo, "no role"
	if repo == "" {
		target = "all repositories"
	}
	if role := c.RoleOn(repo); role != "" {
		has = "only the role " + string(role)
	}
	return problem(http.StatusForbidden, CodeForbidden,
		"%s has %s on %.200s, which is not enough for this; see `narwhal whoami`", c.Name, has, target)
}
