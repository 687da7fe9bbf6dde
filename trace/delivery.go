package trace

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	otel "go.opentelemetry.io/otel/trace"

	"github.com/codepr/narwhal/fsm"
)

// notification creates the span for a notification sent to a forge or webhook. The build may still be running and its span
// not yet exported, so the parent is referenced by ID.
func (b *spanBuilder) notification(ctx context.Context, target *fsm.NotificationTarget, n *fsm.Notification, from, to time.Time, result fsm.DeliveryResult) {
	build := otel.NewSpanContext(otel.SpanContextConfig{TraceID: b.trace, SpanID: b.cluster.build(n.Build.ID),
		TraceFlags: otel.FlagsSampled})
	name := "status"
	if target.Kind == fsm.KindWebhook {
		name = "notice"
	}
	_, end := b.span(otel.ContextWithRemoteSpanContext(ctx, build), b.cluster.notification(n), name, from,
		attribute.String("narwhal.listener", target.Name), attribute.String("narwhal.status", string(n.Build.Status)),
		semconv.HTTPResponseStatusCode(result.Code))
	status := fsm.Passed
	if result.Fate != fsm.Delivered {
		status = fsm.Failed
	}
	end(status, result.Text, to)
}
