package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const manualFile = inBusybox + `
steps:
  - {name: test, command: echo tested}
  - {name: deploy, when: manual, command: echo deployed}
  - {name: after, needs: [deploy], command: echo followed}
  - {name: told, when: on_failure, command: echo told}
  - {name: beside, needs: [test], command: echo "went on"}
`

// TestManualStep approves, rejects and cancels a manual step of a job that runs as plain processes. The decisions go
// through a follower.
func TestManualStep(t *testing.T) {
	tc := sharedCluster(t)
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, manualFile)

	j := awaitStepApproval(t, c, trigger(t, c, r, sha).ID)
	awaitLog(t, c, j.ID, "went on\n")
	awaitLog(t, c, j.ID, "step deploy is awaiting approval: narwhal approve "+j.ID.String()+" --step deploy, or reject")
	other := nodeClient(t, follower(t, tc))
	if _, err := other.Approve(deadline(t, waitTimeout), j.ID); err == nil || !strings.Contains(err.Error(), "step deploy") {
		t.Errorf("approving the job instead of its step: error = %v", err)
	}
	_, err := other.DecideStep(deadline(t, waitTimeout), j.ID, 1, "deploy", true)
	must(t, err)
	b := awaitEnd(t, c, j.Build)
	wantStatus(t, b, fsm.Passed)
	wantLogLines(t, c, j.ID, "deployed", "followed")
	if d := job(t, b, "build").Attempts[0].Decisions; len(d) != 1 || !d[0].Approve || len(job(t, b, "build").Waiting) != 0 {
		t.Errorf("decisions = %+v: %s", d, summarize(b))
	}
	if _, err := other.DecideStep(deadline(t, waitTimeout), j.ID, 1, "deploy", true); err != nil {
		t.Errorf("repeating the approval, as after a lost connection: %v", err)
	}
	if _, err := other.DecideStep(deadline(t, waitTimeout), j.ID, 1, "deploy", false); err == nil ||
		!strings.Contains(err.Error(), "ended") {
		t.Errorf("rejecting a step of a finished job: error = %v", err)
	}

	j = awaitStepApproval(t, c, trigger(t, c, r, sha).ID)
	_, err = other.DecideStep(deadline(t, waitTimeout), j.ID, 1, "deploy", false)
	must(t, err)
	b = awaitEnd(t, c, j.Build)
	wantStatus(t, b, fsm.Failed)
	wantLogLines(t, c, j.ID, "told")
	if j := job(t, b, "build"); j.Cause != fsm.CauseRejected || !strings.Contains(j.Reason, "step deploy: rejected by") {
		t.Errorf("want it rejected: %s", summarize(b))
	}

	j = awaitStepApproval(t, c, trigger(t, c, r, sha).ID)
	_, err = c.CancelBuild(deadline(t, waitTimeout), j.Build)
	must(t, err)
	wantStatus(t, awaitEnd(t, c, j.Build), fsm.Canceled)
}

// TestManualStepSurvivesRestart restarts the node while a step in its container is awaiting approval.
func TestManualStepSurvivesRestart(t *testing.T) {
	t.Parallel()
	// Disable pre-warmed containers. If the engine creates one after narwhal is killed, it is removed only half a
	// minute later. cleanup_test.go covers that case.
	tc, _ := dockerCluster(t, testcluster.Options{Args: []string{"--warm", "0"}})
	c, r := anyNode(t, tc), repository(t)
	j := awaitStepApproval(t, c, trigger(t, c, r, commit(t, r, manualFile)).ID)
	at := slices.IndexFunc(tc.Nodes, func(n *testcluster.Node) bool { return n.Name == j.Attempts[0].NodeName })
	n := tc.Nodes[at]
	must(t, n.Kill())
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	awaitLog(t, c, j.ID, "resuming the job")
	j = awaitStepApproval(t, c, j.Build)
	if _, err := nodeClient(t, tc.Nodes[(at+1)%len(tc.Nodes)]).DecideStep(deadline(t, waitTimeout), j.ID, 1, "deploy", true); err != nil {
		t.Fatal(err)
	}
	b := awaitEnd(t, anyNode(t, tc), j.Build)
	wantStatus(t, b, fsm.Passed)
	if n := len(job(t, b, "build").Attempts); n != 1 {
		t.Errorf("%d attempts: %s", n, summarize(b))
	}
	wantLogLines(t, c, j.ID, "deployed", "followed")
}

// awaitStepApproval waits until the step deploy is awaiting approval, and returns its job.
func awaitStepApproval(t *testing.T, c *client.Client, id fsm.BuildID) api.Job {
	t.Helper()
	b := awaitBuild(t, c, id, "its step is awaiting approval", func(b api.Build) bool {
		j, ok := findJob(b, "build")
		return ok && j.Status == fsm.Running && slices.Equal(j.Waiting, []string{"deploy"})
	})
	return job(t, b, "build")
}

// TestRunManualStep checks that `narwhal run` skips a manual step, and the steps that need it, unless --approve
// names the step. Naming the job does not approve its steps.
func TestRunManualStep(t *testing.T) {
	t.Parallel()
	co := newLocalCheckout(t, manualFile)
	r := co.run(t, "--executor", "process")
	out, code := r.wait(t)
	if code != 0 || strings.Contains(out, "| deployed\n") || strings.Contains(out, "| followed\n") ||
		strings.Contains(out, "| told\n") || !strings.Contains(out, "| went on\n") ||
		!strings.Contains(out, "step deploy skipped: it requires approval: run it with `narwhal run --approve deploy`") ||
		!strings.Contains(out, "step after skipped: it needs deploy, which requires approval") ||
		!strings.Contains(r.stderr.String(), "narwhal: skipping step deploy, which requires approval: run it with `narwhal run --approve deploy`\n") {
		t.Errorf("exit status %d, output:\n%s%s", code, out, r.stderr.String())
	}
	for _, args := range [][]string{{"--approve", "deploy"}, {"build", "--approve", "deploy"}} {
		r := co.run(t, append([]string{"--executor", "process"}, args...)...)
		out, code := r.wait(t)
		if code != 0 || !strings.Contains(out, "| deployed\n") || !strings.Contains(out, "| followed\n") ||
			strings.Contains(r.stderr.String(), "skipping") {
			t.Errorf("with %q: exit status %d, output:\n%s%s", args, code, out, r.stderr.String())
		}
	}
	r = co.run(t, "--executor", "process", "build")
	if out, code := r.wait(t); code != 0 || strings.Contains(out, "| deployed\n") ||
		!strings.Contains(r.stderr.String(), "narwhal: skipping step deploy, which requires approval: run it with `narwhal run build --approve deploy`\n") {
		t.Errorf("exit status %d, output:\n%s%s", code, out, r.stderr.String())
	}
	r = co.run(t, "--executor", "process", "--approve", "nosuch")
	if out, code := r.wait(t); code != 2 || !strings.Contains(r.stderr.String(),
		"narwhal: --approve nosuch: not a manual job or step; valid names: deploy") {
		t.Errorf("exit status %d, output:\n%s%s", code, out, r.stderr.String())
	}
}

// TestRunManualJob checks that naming a manual job approves that job, but not the manual jobs that it needs.
func TestRunManualJob(t *testing.T) {
	t.Parallel()
	co := newLocalCheckout(t, inBusybox+`
jobs:
  gate: {when: manual, steps: [{command: echo opened}]}
  ship: {needs: [gate], when: manual, steps: [{command: echo shipped}]}
`)
	r := co.run(t, "--executor", "process", "ship")
	if out, code := r.wait(t); code != 2 || strings.Contains(out, "| ") ||
		!strings.Contains(r.stderr.String(), "cannot run job ship: it needs gate: it requires approval: run it with `narwhal run ship --approve gate`") {
		t.Errorf("exit status %d, output:\n%s%s", code, out, r.stderr.String())
	}
	for _, args := range [][]string{{"ship", "--approve", "gate"}, {"--approve", "gate", "--approve", "ship"}} {
		r = co.run(t, append([]string{"--executor", "process"}, args...)...)
		if out, code := r.wait(t); code != 0 || !strings.Contains(out, "| opened\n") || !strings.Contains(out, "| shipped\n") {
			t.Errorf("with %q: exit status %d, output:\n%s%s", args, code, out, r.stderr.String())
		}
	}
}
