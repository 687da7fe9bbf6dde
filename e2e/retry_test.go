package e2e

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

func retryBuild(t *testing.T, tc *testcluster.Cluster) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	first := awaitEnd(t, c, trigger(t, c, r, commit(t, r, ran.file(smallJob+`
steps: [{command: "echo run >> LEDGER; test $(wc -l < LEDGER) -gt 1"}]
`))).ID)
	wantStatus(t, first, fsm.Failed)
	key := client.NewKey()
	again, err := c.RetryBuild(deadline(t, waitTimeout), first.ID, key)
	must(t, err)
	b := awaitEnd(t, c, again.ID)
	wantStatus(t, b, fsm.Passed)
	if b.ID == first.ID || b.RetryOf != first.ID || b.SHA != first.SHA {
		t.Errorf("build %d is a retry of %d, want a new build that retries %d", b.ID, b.RetryOf, first.ID)
	}
	repeated, err := c.RetryBuild(deadline(t, waitTimeout), first.ID, key)
	must(t, err)
	if repeated.ID != b.ID || len(ran.lines(t)) != 2 {
		t.Errorf("the same key created build %d in addition to %d; the step ran %d times", repeated.ID, b.ID, len(ran.lines(t)))
	}
}

// retryFailed makes one of four jobs fail once, and re-runs only that job and the one that needs it. The jobs that
// passed are reused, with their logs and artifacts.
func retryFailed(t *testing.T, tc *testcluster.Cluster) {
	c, r, ran := anyNode(t, tc), repository(t), newLedger(t)
	first := awaitEnd(t, c, trigger(t, c, r, commit(t, r, ran.file(smallJob+`
jobs:
  compile:
    steps: [{command: 'echo compile >> LEDGER; echo compiled; echo program > app'}]
    artifacts: {paths: [app]}
  lint:
    steps: [{command: echo lint >> LEDGER}]
  test:
    needs: [compile]
    steps: [{command: 'echo test >> LEDGER; cat app; test $(grep -c test LEDGER) -gt 1'}]
  publish:
    needs: [test, compile]
    steps: [{command: 'echo publish >> LEDGER; cat app'}]
`))).ID)
	wantStatus(t, first, fsm.Failed)
	n := tc.Nodes[len(tc.Nodes)-1]
	out, stderr, code := cli(t, nil, "retry", strconv.FormatUint(uint64(first.ID), 10), "--failed", "--addr", n.API, "--data-dir", n.Dir)
	id, err := parseID(out)
	if code != 0 || err != nil || !strings.Contains(stderr, "retries the failed jobs of build") {
		t.Fatalf("retry --failed: exit status %d, stdout %q: %s", code, out, stderr)
	}
	b := awaitEnd(t, c, id)
	wantStatus(t, b, fsm.Passed)
	lines := ran.lines(t)
	if slices.Sort(lines[:3]); !slices.Equal(lines, []string{"compile", "lint", "test", "test", "publish"}) {
		t.Errorf("steps wrote %q", lines)
	}
	wantLogLines(t, c, job(t, b, "publish").ID, "program")
	reused, original := job(t, b, "compile"), job(t, first, "compile").ID
	if reused.TakenFrom == nil || *reused.TakenFrom != original || job(t, b, "test").TakenFrom != nil {
		t.Errorf("compile was reused from %v, want %s; test from %v, want none", reused.TakenFrom, original,
			job(t, b, "test").TakenFrom)
	}
	wantLogLines(t, c, reused.ID, "compiled")
	if list, err := c.Artifacts(deadline(t, waitTimeout), reused.ID, 0); err != nil || len(list.Files) != 1 {
		t.Errorf("artifacts of compile = %+v, %v", list.Files, err)
	}
	if latest := awaitEnd(t, c, first.ID); latest.Status != fsm.Failed || job(t, latest, "publish").Status != fsm.Canceled {
		t.Errorf("the first build changed: %s", summarize(latest))
	}
	_, stderr, code = cli(t, nil, "retry", strings.TrimSpace(out), "--failed", "--addr", n.API, "--data-dir", n.Dir)
	if code == 0 || !strings.Contains(stderr, "has no failed jobs") {
		t.Errorf("retry --failed on a passed build: exit status %d: %s", code, stderr)
	}
}

func parseID(text string) (fsm.BuildID, error) {
	id, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	return fsm.BuildID(id), err
}
