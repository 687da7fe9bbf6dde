package runner

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func jobWithManualSteps() *pipeline.Job {
	return &pipeline.Job{Steps: []pipeline.Step{
		{Name: "test"}, {Name: "ship", When: pipeline.When{Manual: true}}, {Name: "undo", When: pipeline.When{Manual: true}},
	}}
}

// Each manual step has a key that is stable across restarts and specific to the attempt, step and node.
func TestApprovalKeys(t *testing.T) {
	n := newTestNode(t)
	n.start()
	a, b := ref(1, 1, 7), ref(1, 1, 8)
	keys := n.r.approvalKeys(a, jobWithManualSteps())
	if names := slices.Sorted(maps.Keys(keys)); !slices.Equal(names, []string{"ship", "undo"}) || keys["ship"] == keys["undo"] {
		t.Errorf("keys are %v", keys)
	}
	if other := n.r.approvalKeys(b, jobWithManualSteps()); other["ship"] == keys["ship"] {
		t.Error("another token's key is the same")
	}
	if none := n.r.approvalKeys(a, &pipeline.Job{Steps: []pipeline.Step{{Name: "test"}}}); none != nil {
		t.Errorf("a job that asks nobody has %v", none)
	}
	n.shutdown()
	n.start()
	if again := n.r.approvalKeys(a, jobWithManualSteps()); !maps.Equal(again, keys) {
		t.Error("the keys are others after a restart")
	}
	n.shutdown()
	path := filepath.Join(n.dir, "approvals.key")
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key's file: %v, %v", info, err)
	}
	if err := os.WriteFile(path, []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	if key, err := loadApprovalKey(n.dir); err != nil || len(key) != approvalKeySize {
		t.Errorf("a torn key is not made anew: %d bytes, %v", len(key), err)
	}
}

// flakyRun is a run whose first Decide calls fail.
type flakyRun struct {
	executor.Run
	failures int
	received []executor.Decision
}

func (d *flakyRun) Decide(_ context.Context, decision executor.Decision) error {
	if d.failures > 0 {
		d.failures--
		return errors.New("it does not answer")
	}
	d.received = append(d.received, decision)
	return nil
}

// Decisions are delivered in order, once each, and retried after a failure. Only approvals carry a key.
func TestDeliverDecisions(t *testing.T) {
	n := newTestNode(t)
	n.start()
	a := newAttempt(ref(1, 1, 7), link.Work{})
	a.decisions = []fsm.StepDecision{{Step: "ship", Approve: true, By: "ann"}, {Step: "undo", By: "bob"}}
	task := executor.Task{Ref: a.ref, Approvals: n.r.approvalKeys(a.ref, jobWithManualSteps())}
	run := &flakyRun{failures: 1}
	if got := n.r.deliverDecisions(t.Context(), a, task, run, 0); got != 0 || len(run.received) > 0 {
		t.Errorf("what was not heard counts as handed in: %d, %v", got, run.received)
	}
	if got := n.r.deliverDecisions(t.Context(), a, task, run, 0); got != 2 {
		t.Errorf("handed in %d of 2", got)
	}
	if got := n.r.deliverDecisions(t.Context(), a, task, run, 2); got != 2 {
		t.Errorf("a second time: %d", got)
	}
	want := []executor.Decision{{Step: "ship", Approve: true, By: "ann", Key: task.Approvals["ship"]}, {Step: "undo", By: "bob"}}
	if !slices.Equal(run.received, want) {
		t.Errorf("heard %+v, want %+v", run.received, want)
	}
	n.shutdown()
}
