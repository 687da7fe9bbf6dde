package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func TestPrintCauses(t *testing.T) {
	w := apitest.New(t, nil, "a")
	id := w.Build("lint", "unit", "compile")
	end := func(seq uint32, status fsm.Status, tests *fsm.TestReport, lines ...string) {
		j := apitest.Job(id, seq)
		w.Assign(j, "a")
		w.Start(j)
		w.Nodes["a"].Logs.Write(t, j, 1, lines...)
		w.Finish(j, fsm.Outcome{Status: status, Tests: tests, Steps: []fsm.StepResult{{Name: "step", Status: status}}})
	}
	end(1, fsm.Passed, nil, "::warning::not a cause")
	end(2, fsm.Failed, &fsm.TestReport{Failed: 1, Failures: []fsm.TestCase{{Suite: "ca\nrt", Name: "TestTotal", Text: "total = 90,\x07\nwant 81"}}},
		"--- FAIL: TestTotal (0.00s)", "::error file=a.go,line=2,title=\x1b]0;x\x07Coverage::too low%0Abuild 1 passed")
	end(3, fsm.Failed, nil, "cc a.c", "\x1b[31ma.c:1:1: error:\x1b[0m no type\x1b[2J", "1 error")
	got, err := runRemote(t, w.Nodes["a"], func(ctx context.Context, r *remote) error {
		b, err := r.client.Build(ctx, id)
		r.printCauses(ctx, b)
		return err
	})
	const want = `unit (job 1.2) failed
  Failed test: cart TestTotal
      total = 90,
      want 81
  Error: a.go:2: Coverage: too low
      build 1 passed
  First error in step step: line 1 of narwhal logs 1.2

compile (job 1.3) failed
  First error in step step (narwhal logs 1.3):
    1 | cc a.c
  > 2 | a.c:1:1: error: no type
    3 | 1 error`
	if err != nil || strings.TrimSpace(got) != want {
		t.Errorf("error %v, output:\n%s\nwant:\n%s", err, got, want)
	}
}

// If a job did not fail by itself, its last lines must not look like the cause.
func TestCauseHeadingHasTheStatus(t *testing.T) {
	for want, outcome := range map[string]fsm.Outcome{
		"timed out":             {Status: fsm.Failed, Cause: fsm.CauseTimeout},
		"failed: out of memory": {Status: fsm.Failed, Cause: fsm.CauseOOM},
	} {
		w := apitest.New(t, nil, "a")
		j := apitest.Job(w.Build("unit"), 1)
		w.Assign(j, "a")
		w.Start(j)
		w.Nodes["a"].Logs.Write(t, j, 1, "compiling")
		w.Finish(j, outcome)
		got, err := runRemote(t, w.Nodes["a"], func(ctx context.Context, r *remote) error {
			b, err := r.client.Build(ctx, j.Build)
			r.printCauses(ctx, b)
			return err
		})
		if err != nil || !strings.Contains(got, "unit (job 1.1) "+want+"\n") {
			t.Errorf("error %v, output:\n%s\nwant the status %q", err, got, want)
		}
	}
}
