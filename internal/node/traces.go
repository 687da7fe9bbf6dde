package main

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/trace"
)

// openTraces makes what tells OpenTelemetry of builds, where somebody wants to hear.
func (n *node) openTraces() (err error) {
	if n.cfg.otlp == "" {
		return nil
	}
	cluster := trace.Cluster(n.cluster.Identity().ClusterID)
	n.log = slog.New(traced{Handler: n.log.Handler(), cluster: cluster})
	n.traces, err = trace.New(trace.Config{
		Endpoint: n.cfg.otlp, Cluster: cluster, Node: n.cfg.name, Version: version, URL: n.cfg.url,
	}, n.log.With("part", "trace"))
	if err != nil {
		return err
	}
	n.turns.each = append(n.turns.each, func(s *fsm.State, b *fsm.Build, m fsm.Moment) {
		if m.Turn == fsm.TurnEnded && m.Job == nil {
			n.traces.Ended(s, b)
		}
	})
	return nil
}

// traceParent is nil where builds are not traced.
func (n *node) traceParent() func(fsm.JobID, int) string {
	if n.traces == nil {
		return nil
	}
	return trace.Cluster(n.cluster.Identity().ClusterID).Parent
}

// traced gives the log's lines that are about a build its trace's ID, by which one is
// found from the other.
type traced struct {
	slog.Handler
	cluster trace.Cluster
	told    bool // the ID is among what all its lines have
}

func (t traced) Handle(ctx context.Context, r slog.Record) error {
	if !t.told {
		r.Attrs(func(a slog.Attr) bool {
			id, ok := t.traceOf(a)
			if ok {
				r.AddAttrs(id)
			}
			return !ok
		})
	}
	return t.Handler.Handle(ctx, r)
}

// traceOf is the ID of the trace of what an attribute names: 42 is a build, 42.1 its job,
// 42.1#2 that one's attempt.
func (t traced) traceOf(a slog.Attr) (slog.Attr, bool) {
	if a.Key != "build" && a.Key != "job" && a.Key != "attempt" {
		return slog.Attr{}, false
	}
	text, _, _ := strings.Cut(a.Value.String(), ".")
	id, err := strconv.ParseUint(text, 10, 64)
	return slog.String("trace_id", t.cluster.Trace(fsm.BuildID(id)).String()), err == nil
}

func (t traced) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		if id, ok := t.traceOf(a); ok && !t.told {
			t.told, attrs = true, append(slices.Clip(attrs), id)
		}
	}
	return traced{t.Handler.WithAttrs(attrs), t.cluster, t.told}
}

func (t traced) WithGroup(name string) slog.Handler {
	return traced{t.Handler.WithGroup(name), t.cluster, t.told}
}
