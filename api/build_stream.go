package api

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// followBuild sends an event each time a build or one of its jobs changes. It sends only the latest state, so a slow
// client can miss intermediate states but never the final one.
func (h *streamHandler) followBuild(w http.ResponseWriter, r *http.Request) {
	number, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "build %q: must be a number", r.PathValue("id")).write(w)
		return
	}
	id := fsm.BuildID(number)
	if _, ok := stateOf(r.Context()).Build(id); !ok {
		retryableIfStale(r.Context(), buildNotFound(id)).write(w)
		return
	}
	out, ctx := h.startEvents(w, r)
	defer out.close()
	var build *fsm.Build
	var jobs []*fsm.Job
	for {
		state, changed := h.state.Watch()
		state = withArchived(ctx, state, id)
		b, ok := state.Build(id)
		if !ok {
			return // the build has expired
		}
		current := slices.Collect(state.Jobs(id))
		if b != build || !slices.Equal(current, jobs) { // jobs are immutable, so comparing pointers is enough
			build, jobs = b, current
			name := "build"
			if b.Status.Terminal() {
				name = "end"
			}
			if out.event(name, strconv.FormatUint(state.Index(), 10), buildWithJobs(state, b)) != nil || name == "end" {
				return
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

const (
	buildsEventsPath  = "/builds/events"
	maxFollowedBuilds = 200
	// followInterval is the minimum time between two scans of the builds. The state of a busy cluster changes much
	// more often than a client can use.
	followInterval = 50 * time.Millisecond
)

// newestBuilds returns the newest maxFollowedBuilds builds, by ID.
func newestBuilds(s *fsm.State) map[fsm.BuildID]*fsm.Build {
	out := make(map[fsm.BuildID]*fsm.Build, maxFollowedBuilds)
	for b := range s.Builds(0) {
		if len(out) == maxFollowedBuilds {
			break
		}
		out[b.ID] = b
	}
	return out
}

// followBuilds sends an event each time one of the newest builds is created or changes. Like followBuild, it can
// skip intermediate states.
func (h *streamHandler) followBuilds(w http.ResponseWriter, r *http.Request) {
	canSee := callerOf(r.Context()).CanSee
	last := newestBuilds(stateOf(r.Context()))
	out, ctx := h.startEvents(w, r)
	defer out.close()
	pause := time.NewTicker(followInterval)
	defer pause.Stop()
	for {
		state, changed := h.state.Watch()
		current := newestBuilds(state)
		for _, id := range slices.Sorted(maps.Keys(current)) {
			if current[id] == last[id] || !canSee(current[id].Commit.Repo) { // builds are immutable
				continue
			}
			if out.event("build", strconv.FormatUint(state.Index(), 10), buildView(state, current[id])) != nil {
				return
			}
		}
		last = current
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		select {
		case <-pause.C:
		case <-ctx.Done():
			return
		}
	}
}
