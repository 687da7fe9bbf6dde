package node

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/trace"
)

// A log record about a build gets the trace ID exactly once, whether the record or its logger names the build.
func TestLogRecordsHaveTraceID(t *testing.T) {
	var out bytes.Buffer
	cluster := trace.Cluster("c1")
	log := slog.New(traceIDHandler{Handler: slog.NewTextHandler(&out, nil), cluster: cluster})
	want := "trace_id=" + cluster.Trace(42).String()
	for name, write := range map[string]func(){
		"build attribute":     func() { log.Info("x", "build", fsm.BuildID(42)) },
		"job attribute":       func() { log.Info("x", "job", fsm.JobID{Build: 42, Seq: 1}) },
		"logger with a build": func() { log.With("listener", "chat", "build", fsm.BuildID(42)).Info("x") },
		"logger with build and job": func() {
			log.With("build", fsm.BuildID(42)).With("job", "42.1").
				Info("x", "attempt", "42.1#2")
		},
		"logger with a group": func() { log.With("build", 42).WithGroup("g").Info("x", "n", 1) },
	} {
		out.Reset()
		if write(); strings.Count(out.String(), want) != 1 || strings.Count(out.String(), "trace_id") != 1 {
			t.Errorf("%s: got %s, want %s exactly once", name, out.String(), want)
		}
	}
	out.Reset()
	if log.With("part", "sched").Info("x", "build", "none"); strings.Contains(out.String(), "trace_id") {
		t.Errorf("a record without a build has a trace ID: %s", out.String())
	}
}
