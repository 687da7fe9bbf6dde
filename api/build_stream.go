package api

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// followBuild tells a client how a build stands, each time that it stands
// differently. Only the newest state counts: a slow client misses steps, never the
// end.
func (h *streamHandler) followBuild(w http.ResponseWriter, r *http.Request) {
	number, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "build %q: want a number", r.PathValue("id")).write(w)
		return
	}
	id := fsm.BuildID(number)
	if _, ok := stateOf(r.Context()).Build(id); !ok {
		buildNotFound(id).write(w)
		return
	}
	out, ctx := h.startEvents(w, r)
	defer out.close()
	var build *fsm.Build
	var jobs []*fsm.Job
	for {
		state, changed := h.state.Watch()
		b, ok := state.Build(id)
		if !ok {
			return // forgotten
		}
		now := slices.Collect(state.Jobs(id))
		if b != build || !slices.Equal(now, jobs) { // a job that changed is another pointer
			build, jobs = b, now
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
	// followInterval is the least pause between two looks: a busy cluster's state changes
	// far more often than a list of builds can be read.
	followInterval = 50 * time.Millisecond
)

// newestBuilds are the newest builds, by their numbers.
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

// followBuilds tells a client of builds that are new, or stand differently than before,
// among the newest. Like followBuild it may leave out steps between.
func (h *streamHandler) followBuilds(w http.ResponseWriter, r *http.Request) {
	sees := callerOf(r.Context()).Sees
	last := newestBuilds(stateOf(r.Context()))
	out, ctx := h.startEvents(w, r)
	defer out.close()
	pause := time.NewTicker(followInterval)
	defer pause.Stop()
	for {
		state, changed := h.state.Watch()
		now := newestBuilds(state)
		for _, id := range slices.Sorted(maps.Keys(now)) {
			if now[id] == last[id] || !sees(now[id].Commit.Repo) { // a build that changed is another pointer
				continue
			}
			if out.event("build", strconv.FormatUint(state.Index(), 10), buildView(now[id])) != nil {
				return
			}
		}
		last = now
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
