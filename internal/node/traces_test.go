package main

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/trace"
)

// TestLinesOfBuildsHaveTheirTrace: once each, wherever a line has its build from.
func TestLinesOfBuildsHaveTheirTrace(t *testing.T) {
	var out bytes.Buffer
	cluster := trace.Cluster("c1")
	log := slog.New(traced{Handler: slog.NewTextHandler(&out, nil), cluster: cluster})
	want := "trace_id=" + cluster.Trace(42).String()
	for name, write := range map[string]func(){
		"a build":                  func() { log.Info("x", "build", fsm.BuildID(42)) },
		"a job":                    func() { log.Info("x", "job", fsm.JobID{Build: 42, Seq: 1}) },
		"a logger of a build":      func() { log.With("listener", "chat", "build", fsm.BuildID(42)).Info("x") },
		"its logger, and its job":  func() { log.With("build", fsm.BuildID(42)).With("job", "42.1").Info("x", "attempt", "42.1#2") },
		"a group of such a logger": func() { log.With("build", 42).WithGroup("g").Info("x", "n", 1) },
	} {
		out.Reset()
		if write(); strings.Count(out.String(), want) != 1 || strings.Count(out.String(), "trace_id") != 1 {
			t.Errorf("%s: %s has not %s once", name, out.String(), want)
		}
	}
	out.Reset()
	if log.With("part", "sched").Info("x", "build", "none"); strings.Contains(out.String(), "trace_id") {
		t.Errorf("of no build: %s", out.String())
	}
}
