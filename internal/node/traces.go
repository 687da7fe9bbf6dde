package node

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/trace"
)

// openTraces creates the OpenTelemetry exporter and adds trace IDs to the log, if tracing is enabled.
func (n *node) openTraces() (err error) {
	if n.cfg.OTLPEndpoint == "" {
		return nil
	}
	cluster := trace.Cluster(n.cluster.Identity().ClusterID)
	n.log = slog.New(traceIDHandler{Handler: n.log.Handler(), cluster: cluster})
	n.traces, err = trace.New(trace.Config{
		Endpoint: n.cfg.OTLPEndpoint, Cluster: cluster, Node: n.cfg.Name, Version: n.cfg.Version, URL: n.cfg.API.URL,
	}, n.log.With("part", "trace"))
	if err != nil {
		return err
	}
	n.timeline.subscribe(func(s *fsm.State, b *fsm.Build, event fsm.TimelineEvent) {
		if event.Turn == fsm.TimelineEnded && event.Job == nil {
			n.traces.Ended(s, b)
		}
	})
	return nil
}

// traceParent returns the function that computes an attempt's trace context, or nil if tracing is disabled.
func (n *node) traceParent() func(fsm.JobID, int) string {
	if n.traces == nil {
		return nil
	}
	return trace.Cluster(n.cluster.Identity().ClusterID).Parent
}

// traceIDHandler adds the trace ID to each log record that is about a build, so that logs and traces can be correlated.
type traceIDHandler struct {
	slog.Handler
	cluster trace.Cluster
	hasID   bool // the ID is already among the handler's attributes
}

func (h traceIDHandler) Handle(ctx context.Context, r slog.Record) error {
	if !h.hasID {
		r.Attrs(func(a slog.Attr) bool {
			id, ok := h.traceID(a)
			if ok {
				r.AddAttrs(id)
			}
			return !ok
		})
	}
	return h.Handler.Handle(ctx, r)
}

// traceID returns the trace_id attribute for an attribute that names a build (42), a job (42.1) or an attempt (42.1#2).
func (h traceIDHandler) traceID(a slog.Attr) (slog.Attr, bool) {
	if a.Key != "build" && a.Key != "job" && a.Key != "attempt" {
		return slog.Attr{}, false
	}
	text, _, _ := strings.Cut(a.Value.String(), ".")
	id, err := strconv.ParseUint(text, 10, 64)
	return slog.String("trace_id", h.cluster.Trace(fsm.BuildID(id)).String()), err == nil
}

func (h traceIDHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		if id, ok := h.traceID(a); ok && !h.hasID {
			h.hasID, attrs = true, append(slices.Clip(attrs), id)
		}
	}
	return traceIDHandler{h.Handler.WithAttrs(attrs), h.cluster, h.hasID}
}

func (h traceIDHandler) WithGroup(name string) slog.Handler {
	return traceIDHandler{h.Handler.WithGroup(name), h.cluster, h.hasID}
}
