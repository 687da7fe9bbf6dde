package api

import (
	"context"
	"iter"
	"net/http"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
)

// callerOf is who the guard has let in.
func callerOf(ctx context.Context) access.Caller {
	c, _ := ctx.Value(callerKey).(access.Caller)
	return c
}

// BuildsOf yields the builds that the sender of a request may see, from the newest to the
// oldest, starting below before; 0 starts at the newest.
func BuildsOf(ctx context.Context, before fsm.BuildID) iter.Seq[*fsm.Build] {
	caller := callerOf(ctx)
	return func(yield func(*fsm.Build) bool) {
		for b := range stateOf(ctx).Builds(before) {
			if caller.Sees(b.Commit.Repo) && !yield(b) {
				return
			}
		}
	}
}

// startedBy is what a build notes of who has started it, once all nodes can read that.
func startedBy(ctx context.Context, s *fsm.State) string {
	if s.Version() < 3 {
		return ""
	}
	return callerOf(ctx).Name
}

// checkBuildScope says that a build, or the build of a job, which a path names, is none of the
// caller's business: as if it were not there. It is nil where it is. One that is not there
// yet is nobody's: it may turn out to be another's while the handler waits for it.
func checkBuildScope(r *http.Request, state *fsm.State) *Problem {
	caller := callerOf(r.Context())
	if caller.Whole() {
		return nil
	}
	id, ok := buildInPath(r)
	if !ok {
		return nil
	}
	if b, exists := state.Build(id); !exists || !caller.Sees(b.Commit.Repo) {
		return buildNotFound(id)
	}
	return nil
}

// buildInPath returns the build that a path names, directly or by one of its jobs.
func buildInPath(r *http.Request) (fsm.BuildID, bool) {
	path := strings.TrimPrefix(r.URL.Path, prefix)
	text, _, _ := strings.Cut(r.PathValue("id"), ".")
	id, err := strconv.ParseUint(text, 10, 64)
	return fsm.BuildID(id), err == nil && (strings.HasPrefix(path, "/builds/") || strings.HasPrefix(path, "/jobs/"))
}

// outOfScope refuses what is about a repository that the caller's token is not for.
func outOfScope(ctx context.Context, repo string) *Problem {
	c := callerOf(ctx)
	target := "the repository " + repo
	if repo == "" {
		target = "all repositories"
	}
	return problem(http.StatusForbidden, CodeForbidden, "this is about %.200s, and the token %s is for %s only", target, c.Name, strings.Join(c.Scope, ", "))
}

// MayPush reports whether an unsigned POST /commit has a token that may start any build.
func (s *Server) MayPush(r *http.Request) bool {
	_, ok := s.Pusher(r)
	return ok
}

// Pusher is like MayPush, and also returns the token's name.
func (s *Server) Pusher(r *http.Request) (name string, ok bool) {
	need := access.Need{Role: fsm.RoleDeveloper}
	caller, refused := s.authn.identify(r, need)
	if refused != nil || caller.Session || need.Refuses(caller) != "" {
		return "", false
	}
	return caller.Name, true
}
