package api

import (
	"context"
	"iter"
	"net/http"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// callerOf returns the authenticated caller of a request.
func callerOf(ctx context.Context) access.Caller {
	c, _ := ctx.Value(callerKey).(access.Caller)
	return c
}

// BuildsOf yields the builds that the caller may see, newest first. If before is not 0, it yields only builds with a
// lower ID.
func BuildsOf(ctx context.Context, before fsm.BuildID) iter.Seq[*fsm.Build] {
	return FindBuilds(ctx, BuildFilter{}, before)
}

// requestedRepo returns the name of the repository that a request refers to. It accepts another spelling
// only for a repository that the caller may see.
func requestedRepo(ctx context.Context, s *fsm.State, name string) string {
	if canonical := s.CanonicalRepo(name); callerOf(ctx).CanSee(canonical) {
		return canonical
	}
	return name
}

// withRequestedRepo applies requestedRepo to the parameter "repo" in the path and the query of r.
func withRequestedRepo(r *http.Request, s *fsm.State) *http.Request {
	find := func(name string) (string, bool) {
		if name == "" {
			return "", false
		}
		canonical := requestedRepo(r.Context(), s, name)
		return canonical, canonical != name && !hasOwnValues(s, name)
	}

	name, isBadge := strings.CutSuffix(r.PathValue("repo"), ".svg")
	if canonical, ok := find(name); ok && (!isBadge || strings.HasPrefix(r.URL.Path, "/badges/")) {
		r = r.Clone(r.Context())
		r.SetPathValue("repo", canonical+r.PathValue("repo")[len(name):])
	}

	query := r.URL.Query()
	if canonical, ok := find(query.Get("repo")); ok {
		query.Set("repo", canonical)
		r = r.Clone(r.Context())
		r.URL.RawQuery = query.Encode()
	}
	return r
}

// hasOwnValues reports whether secrets or settings are stored under a name. They must remain accessible, and deleting
// one must not delete that of a repository with another spelling.
func hasOwnValues(s *fsm.State, name string) bool {
	for secret := range s.Secrets() {
		if secret.Repo == name {
			return true
		}
	}
	for setting := range s.Settings() {
		if setting.Repo == name {
			return true
		}
	}
	return false
}

// startedBy returns the caller's name to record in a new build, or "" if the state version is too old to store it.
func startedBy(ctx context.Context, s *fsm.State) string {
	if s.Version() < stateversion.Notifications {
		return ""
	}
	return callerOf(ctx).Name
}

// checkBuildScope returns a 404 Problem if the path names a build, or a job of a build, that is outside the caller's
// scope. A build that does not exist yet also counts as outside, because the handler may wait for it and it may then
// belong to another repository.
func checkBuildScope(r *http.Request, state *fsm.State) *Problem {
	caller := callerOf(r.Context())
	if caller.ClusterWide() {
		return nil
	}
	id, ok := buildInPath(r)
	if !ok {
		return nil
	}
	switch b, exists := state.Build(id); {
	case exists && caller.CanSee(b.Commit.Repo):
		return nil
	case exists && caller.RoleOn(b.Commit.Repo) != "":
		return roleTooLow(caller, b.Commit.Repo)
	}
	return buildNotFound(id)
}

// buildInPath returns the build that a path names, directly or by one of its jobs.
func buildInPath(r *http.Request) (fsm.BuildID, bool) {
	path := strings.TrimPrefix(r.URL.Path, prefix)
	text, _, _ := strings.Cut(r.PathValue("id"), ".")
	id, err := strconv.ParseUint(text, 10, 64)
	return fsm.BuildID(id), err == nil && (strings.HasPrefix(path, "/builds/") || strings.HasPrefix(path, "/jobs/"))
}

// outOfScope returns a 403 Problem for a repository that the caller's token does not cover.
func outOfScope(ctx context.Context, repo string) *Problem {
	c := callerOf(ctx)
	if c.IsPerson() {
		return roleTooLow(c, repo)
	}
	target := "repository " + repo
	if repo == "" {
		target = "all repositories"
	}
	return problem(http.StatusForbidden, CodeForbidden,
		"no access to %.200s: token %s is limited to %s", target, c.Name, strings.Join(c.Scope, ", "))
}

// MayPush reports whether an unsigned POST /commit has a token that may start any build.
func (s *Server) MayPush(r *http.Request) bool {
	_, ok := s.Pusher(r)
	return ok
}

// Pusher is like MayPush, and also returns the token's name.
func (s *Server) Pusher(r *http.Request) (name string, ok bool) {
	need := access.Requirement{Role: fsm.RoleDeveloper}
	caller, denied := s.authn.identify(r, need)
	if denied != nil || caller.Session || need.DenialReason(caller) != "" {
		return "", false
	}
	return caller.Name, true
}
