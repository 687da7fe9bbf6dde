package trace

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	otel "go.opentelemetry.io/otel/trace"

	"github.com/codepr/narwhal/fsm"
)

// spanBuilder creates the spans of one build. Names and attributes follow OpenTelemetry's semantic conventions for
// CI/CD.
type spanBuilder struct {
	cluster Cluster
	url     string // base URL of the web UI
	tracer  otel.Tracer
	trace   otel.TraceID
	state   *fsm.State // a state in which the build has ended
}

// span starts a span at a past time. It returns the context for child spans and a function that ends the span.
func (b *spanBuilder) span(ctx context.Context, id otel.SpanID, name string, from time.Time,
	attrs ...attribute.KeyValue) (context.Context, func(fsm.Status, string, time.Time)) {
	ctx, s := b.tracer.Start(context.WithValue(ctx, idsKey{}, ids{b.trace, id}), name, otel.WithTimestamp(from),
		otel.WithAttributes(attrs...))
	return ctx, func(status fsm.Status, message string, to time.Time) {
		if status == fsm.Failed || status == fsm.Errored {
			s.SetStatus(codes.Error, cmp.Or(message, string(status)))
		}
		if to.Before(from) { // no end time was recorded
			to = from
		}
		s.End(otel.WithTimestamp(to))
	}
}

func (b *spanBuilder) build(ctx context.Context, s *fsm.State, build *fsm.Build) {
	b.state = s
	c, from := build.Commit, build.CreatedAt
	if received := c.ReceivedAt; !received.IsZero() && received.Before(from) { // may be later, since the clocks of two nodes differ
		from = received
	}
	ctx, end := b.span(ctx, b.cluster.build(build.ID), "BUILD "+c.Repo, from,
		semconv.CICDPipelineName(c.Repo), semconv.CICDPipelineRunID(strconv.FormatUint(uint64(build.ID), 10)),
		semconv.CICDPipelineRunURLFull(s.PublicURL(c, b.url)+"/builds/"+strconv.FormatUint(uint64(build.ID), 10)),
		semconv.CICDPipelineResultKey.String(result(build.Status, build.Cause)),
		semconv.VCSRefHeadName(c.Ref), semconv.VCSRefHeadRevision(c.SHA), attribute.String("narwhal.event", string(c.Event)))
	if !c.ReceivedAt.IsZero() {
		_, accepted := b.span(ctx, b.cluster.webhook(build.ID), "webhook", from, attribute.String("narwhal.forge", c.Forge))
		accepted(fsm.Passed, "", build.CreatedAt)
	}
	for j := range b.state.Jobs(build.ID) {
		b.job(ctx, j)
	}
	end(build.Status, build.Message, build.EndedAt)
}

// job creates a job's span. It starts when the job was queued, so the gap before the first attempt is the queue
// time.
func (b *spanBuilder) job(ctx context.Context, j *fsm.Job) {
	if j.QueuedAt.IsZero() || j.TakenFrom != nil {
		return // skipped, or reused from another build
	}
	ctx, end := b.span(ctx, b.cluster.job(j.ID), j.Name, j.QueuedAt,
		semconv.CICDPipelineTaskName(j.Name), semconv.CICDPipelineTaskRunID(j.ID.String()),
		semconv.CICDPipelineTaskRunResultKey.String(result(j.Status, j.Cause)))
	for i := range j.Attempts {
		b.attempt(ctx, j, &j.Attempts[i])
	}
	end(j.Status, j.Message, j.EndedAt)
}

func (b *spanBuilder) attempt(ctx context.Context, j *fsm.Job, a *fsm.Attempt) {
	name := cmp.Or(a.WorkerName, string(a.Node))
	if n, ok := b.state.Node(a.Node); ok {
		name = n.Name
	}
	ctx, end := b.span(ctx, b.cluster.attempt(j.ID, a.N), "attempt "+strconv.Itoa(a.N), a.AssignedAt,
		semconv.CICDWorkerID(string(a.Node)), semconv.CICDWorkerName(name), attribute.String("narwhal.cause", string(a.Cause)))
	for i := range a.Steps {
		s := &a.Steps[i]
		if s.StartedAt.IsZero() {
			continue
		}
		_, done := b.span(ctx, b.cluster.step(j.ID, a.N, i), cmp.Or(s.Name, "step "+strconv.Itoa(i+1)), s.StartedAt,
			attribute.Int("process.exit.code", s.ExitCode))
		done(s.Status, string(s.Cause), s.EndedAt)
	}
	end(a.Status, a.Message, a.EndedAt)
}

// result maps a status to the result value of the semantic conventions.
func result(status fsm.Status, cause fsm.Cause) string {
	switch {
	case cause == fsm.CauseTimeout:
		return "timeout"
	case status == fsm.Passed:
		return "success"
	case status == fsm.Failed:
		return "failure"
	case status == fsm.Canceled:
		return "cancellation"
	case status == fsm.Skipped:
		return "skip"
	}
	return "error"
}
