package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog/ansi"
)

// streamHandler serves server-sent event streams of builds and job logs.
type streamHandler struct {
	state   State
	cluster Cluster
	authn   *authenticator
	reader  *logReader
	tails   *tailSet

	pingInterval time.Duration
	logTimeout   time.Duration
}

func (h *streamHandler) register(reg *registrar) {
	lastID := &huma.Param{
		Name: "Last-Event-ID", In: "header",
		Description: "ID of the last event received, to resume the stream",
		Schema:      &huma.Schema{Type: "string"},
	}
	last := &huma.Param{
		Name: "last", In: "query",
		Description: "Same as Last-Event-ID, for clients that cannot set headers",
		Schema:      &huma.Schema{Type: "string"},
	}
	asHTML := &huma.Param{
		Name: "format", In: "query",
		Description: "With html, lines are sent as HTML with CSS classes for colors",
		Schema:      &huma.Schema{Type: "string", Enum: []any{"text", "html"}},
	}
	reg.handle(&huma.Operation{
		OperationID: "follow-log", Method: http.MethodGet, Path: prefix + "/jobs/{id}/logs/stream",
		Tags:       []string{"logs"},
		Summary:    "Stream the log of a job",
		Parameters: append(logParams(), lastID, last, asHTML),
		Responses:  textResponse("text/event-stream", "Server-sent events"),
		Description: "Events: `line` with {attempt, time, step, text, offset}; " +
			"`status` with {status, attempt, node} on each change; " +
			"`problem` if part of the log is unavailable; and `end` with the outcome. " +
			"`line` and `status` have the ID ATTEMPT/OFFSET, which resumes the stream on any node. " +
			"With ?attempt the stream covers only that attempt; otherwise it covers the current attempt and all later ones.",
	}, onReplica, h.followLog)
	reg.handle(&huma.Operation{
		OperationID: "follow-builds", Method: http.MethodGet, Path: prefix + buildsEventsPath,
		Tags:      []string{"builds"},
		Summary:   "Stream changes to the latest builds",
		Responses: textResponse("text/event-stream", "Server-sent events"),
		Description: "Events: `build` with a build, without its jobs, whenever one of the latest 200 builds is " +
			"created or changes. Intermediate states may be skipped. Use list-builds for the initial state.",
	}, onReplica, h.followBuilds)
	reg.handle(&huma.Operation{
		OperationID: "follow-build", Method: http.MethodGet, Path: prefix + "/builds/{id}/events",
		Tags:       []string{"builds"},
		Summary:    "Stream changes to a build",
		Responses:  textResponse("text/event-stream", "Server-sent events"),
		Parameters: []*huma.Param{{Name: "id", In: "path", Required: true, Schema: &huma.Schema{Type: "integer"}}},
		Description: "Events: `build` with the build and its jobs on each change, and `end` with the same data when " +
			"the build finishes. Intermediate states may be skipped.",
	}, onReplica, h.followBuild)
}

func (h *streamHandler) followLog(w http.ResponseWriter, r *http.Request) {
	q, prob := parseLogRequest(r)
	var state *fsm.State
	if prob == nil {
		state, prob = h.awaitPlan(r.Context(), q.job)
	}
	if prob == nil {
		_, _, prob = q.find(state)
	}
	if prob != nil {
		retryableIfStale(r.Context(), prob).write(w)
		return
	}
	if q.ndjson {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "format: must be text or html for a stream").write(w)
		return
	}
	j, _ := state.Job(q.job)
	stream := &logStream{
		handler: h, job: q.job, pinned: q.attempt > 0, attempt: max(q.attempt, 1), offset: q.offset,
		encoder: lineEncoder{html: q.html},
	}
	if !stream.pinned {
		stream.attempt = max(len(j.Attempts), 1)
	}
	if err := stream.resume(cmp.Or(r.Header.Get("Last-Event-ID"), r.URL.Query().Get("last"))); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "Last-Event-ID or last: %s", err).write(w)
		return
	}
	var ctx context.Context
	stream.out, ctx = h.startEvents(w, r)
	defer stream.out.close()
	for stream.streamAttempt(ctx) {
		stream.attempt, stream.offset, stream.encoder.colours = stream.attempt+1, 0, ansi.Colours{}
	}
}

// retryableIfStale replaces a 404 Problem with a 503 if no leader has confirmed the request's state. That state may lack
// a new build, and clients stop following after a 404.
func retryableIfStale(ctx context.Context, p *Problem) *Problem {
	barrier := sharedBarrier(ctx)
	if p.Status != http.StatusNotFound || barrier == nil || barrier() != unconfirmed {
		return p
	}
	return problem(http.StatusServiceUnavailable, CodeNoLeader,
		"this node cannot reach a leader, and its state may lack the build or job: try again, or use another node")
}

// planTimeout is how long a stream waits for its build to be planned before it tells the client to retry. Proxies
// may not wait longer for a response.
const planTimeout = 20 * time.Second

// awaitPlan waits until the job exists or its build is planned. A client that has just started a build may request a
// job before planning has created it.
func (h *streamHandler) awaitPlan(ctx context.Context, job fsm.JobID) (*fsm.State, *Problem) {
	timer := time.NewTimer(planTimeout)
	defer timer.Stop()
	state := stateOf(ctx)
	for {
		next, changed := h.state.Watch()
		if next.Index() > state.Index() {
			state = withArchived(ctx, next, job.Build)
		}
		plan, ok := state.Job(fsm.JobID{Build: job.Build})
		if _, exists := state.Job(job); exists || !ok || plan.Status.Terminal() {
			return state, nil
		}
		select {
		case <-changed:
		case <-timer.C:
			return nil, problem(http.StatusServiceUnavailable, CodeNotFound,
				"build %d is not planned yet: try again, or see `narwhal why %d.0`", job.Build, job.Build)
		case <-ctx.Done():
			return nil, problem(http.StatusServiceUnavailable, CodeNotFound, "build %d is not planned yet", job.Build)
		}
	}
}

// awaitJob waits until ready returns true for the job. It returns false if ctx is done or the build was pruned.
func (h *streamHandler) awaitJob(ctx context.Context, id fsm.JobID, ready func(*fsm.Job) bool) (*fsm.Job, bool) {
	var last *fsm.Job
	for {
		state, changed := h.state.Watch()
		j, ok := withArchived(ctx, state, id.Build).Job(id)
		if !ok {
			return nil, false
		}
		if j != last && ready(j) {
			return j, true
		}
		last = j
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, false
		}
	}
}
