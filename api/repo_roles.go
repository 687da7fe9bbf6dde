package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/access"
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

// lostScope reports whether a person has lost a repository since a stream or shell was opened.
func lostScope(then, now access.Caller) bool {
	if now.ClusterWide() || slices.Equal(then.Scope, now.Scope) {
		return false
	}
	return then.ClusterWide() || slices.ContainsFunc(then.Scope, func(repo string) bool { return !now.CanSee(repo) })
}

// hiddenOrRefused returns the Problem for an item of a repository on which the caller lacks the route's role. A person
// with a lower role there is told so. Anyone else gets notFound, which does not reveal that the item exists.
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
