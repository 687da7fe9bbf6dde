package api

import (
	"context"
	"iter"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// Most finished builds are not in the replicated state, but in the segments of package history. If a request's path
// names an archived build, stateOf returns a state that includes it. Lists use the functions in this file.

// requestHistory is a request's access to archived builds.
type requestHistory struct {
	store *history.Store // nil if the node has none
	view  *history.View  // only for the goroutine of the request's handler
}

// withHistory adds the history of a state to a request's context.
func withHistory(ctx context.Context, store *history.Store, state *fsm.State) context.Context {
	return context.WithValue(ctx, historyKey, requestHistory{store, store.View(ctx, state)})
}

// historyOf returns the view of the builds that belong to the request's state.
func historyOf(ctx context.Context) *history.View {
	if h, ok := ctx.Value(historyKey).(requestHistory); ok {
		return h.view
	}
	return (*history.Store)(nil).View(ctx, stateOf(ctx))
}

// withArchived returns s with the given build, if that is archived. It is for handlers that read a newer state than
// their request's. If the history cannot be read, the build is missing.
func withArchived(ctx context.Context, s *fsm.State, id fsm.BuildID) *fsm.State {
	if _, ok := s.Build(id); ok {
		return s
	}
	return historyStore(ctx).View(ctx, s).StateWith(id)
}

// historyStore returns the node's store of archived builds, or nil.
func historyStore(ctx context.Context) *history.Store {
	h, _ := ctx.Value(historyKey).(requestHistory)
	return h.store
}

// HistoryProblem returns a 503 Problem if the request has failed to read archived builds. Its lists are then incomplete,
// and must not be sent. JSON routes with an ETag and the pages of package web check it before they respond.
func HistoryProblem(ctx context.Context) *Problem {
	if err := historyOf(ctx).Err(); err != nil {
		return problem(http.StatusServiceUnavailable, CodeNoCopy, "%s; try again, or use another node", err)
	}
	return nil
}

// visible limits a query to the repositories that the caller may see.
func visible(ctx context.Context, q history.Query) history.Query {
	if caller := callerOf(ctx); !caller.ClusterWide() {
		q.Visible = caller.CanSee
	}
	return q
}

// FindBuilds yields the builds that pass a filter and that the caller may see, newest first. If before is not 0, it
// yields only builds with a lower ID.
func FindBuilds(ctx context.Context, f BuildFilter, before fsm.BuildID) iter.Seq[*fsm.Build] {
	q := f.query()
	q.Before = before
	return historyOf(ctx).Builds(visible(ctx, q))
}

// RepoNames returns the names of at most limit repositories that the caller may see, recently built ones first.
func RepoNames(ctx context.Context, limit int) (names []string) {
	caller, state := callerOf(ctx), stateOf(ctx)
	add := func(name string) (full bool) {
		if len(names) < limit && !slices.Contains(names, name) && caller.CanSee(name) {
			names = append(names, name)
		}
		return len(names) == limit
	}
	for b := range state.Builds(0) {
		if add(b.Commit.Repo) {
			break
		}
	}
	for r := range state.Repos() {
		if add(r.Name) {
			break
		}
	}
	return names
}

// records yields the builds that match a query with their jobs, newest first.
func records(ctx context.Context, q history.Query) iter.Seq[*fsm.BuildRecord] {
	return func(yield func(*fsm.BuildRecord) bool) {
		view := historyOf(ctx)
		for e := range view.Find(visible(ctx, q)) {
			if r, ok := view.Record(e); !ok || !yield(r) {
				return
			}
		}
	}
}
