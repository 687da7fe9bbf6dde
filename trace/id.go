package trace

import (
	"context"
	"crypto/sha256"
	"fmt"

	otel "go.opentelemetry.io/otel/trace"

	"github.com/codepr/narwhal/fsm"
)

// Cluster is a cluster ID, from which trace and span IDs are derived.
type Cluster string

// Trace returns the ID of a build's trace.
func (c Cluster) Trace(build fsm.BuildID) (id otel.TraceID) {
	copy(id[:], c.digest("build", build))
	return id
}

// Parent returns the value of the TRACEPARENT environment variable (W3C Trace Context, version 00) for the steps
// of a job attempt. Spans of instrumented programs then become children of the attempt's span.
func (c Cluster) Parent(job fsm.JobID, attempt int) string {
	return fmt.Sprintf("00-%s-%s-01", c.Trace(job.Build), c.attempt(job, attempt))
}

func (c Cluster) build(id fsm.BuildID) otel.SpanID   { return c.span("build", id) }
func (c Cluster) webhook(id fsm.BuildID) otel.SpanID { return c.span("webhook", id) }
func (c Cluster) job(id fsm.JobID) otel.SpanID       { return c.span("job", id) }
func (c Cluster) attempt(id fsm.JobID, n int) otel.SpanID {
	return c.span("attempt", id, n)
}
func (c Cluster) notification(n *fsm.Notification) otel.SpanID {
	return c.span("post", n.Build.ID, n.Seq, n.Tries)
}
func (c Cluster) step(id fsm.JobID, n, step int) otel.SpanID { return c.span("step", id, n, step) }

func (c Cluster) span(parts ...any) (id otel.SpanID) {
	copy(id[:], c.digest("span", parts...))
	return id
}

func (c Cluster) digest(kind string, parts ...any) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%v", c, kind, parts))
	return sum[:]
}

// contextIDGenerator makes the SDK use the IDs stored in the context.
type contextIDGenerator struct{}

type idsKey struct{}

type ids struct {
	trace otel.TraceID
	span  otel.SpanID
}

// NewIDs implements trace.IDGenerator.
func (contextIDGenerator) NewIDs(ctx context.Context) (otel.TraceID, otel.SpanID) {
	stored, _ := ctx.Value(idsKey{}).(ids)
	return stored.trace, stored.span
}

// NewSpanID implements trace.IDGenerator.
func (contextIDGenerator) NewSpanID(ctx context.Context, _ otel.TraceID) otel.SpanID {
	stored, _ := ctx.Value(idsKey{}).(ids)
	return stored.span
}
