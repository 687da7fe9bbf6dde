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
		t.Errorf("keys = %v, want distinct keys for ship and undo", keys)
	}
	if other := n.r.approvalKeys(b, jobWithManualSteps()); other["ship"] == keys["ship"] {
		t.Error("attempts with different tokens have the same key")
	}
	if none := n.r.approvalKeys(a, &pipeline.Job{Steps: []pipeline.Step{{Name: "test"}}}); none != nil {
		t.Errorf("job without manual steps has keys %v", none)
	}
	n.shutdown()
	n.start()
	if again := n.r.approvalKeys(a, jobWithManualSteps()); !maps.Equal(again, keys) {
		t.Error("keys changed after a restart")
	}
	n.shutdown()
	path := filepath.Join(n.dir, "approvals.key")
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("stat key file = %v, %v; want mode 0600", info, err)
	}
	if err := os.WriteFile(path, []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	if key, err := loadApprovalKey(n.dir); err != nil || len(key) != approvalKeySize {
		t.Errorf("truncated key was not regenerated: %d bytes, %v", len(key), err)
	}
}

// flakyRun is a run whose first Decide calls fail.
type flakyRun struct {
	executor.Run
	failures int
	received []executor.Decision
}

func (r *flakyRun) Decide(_ context.Context, decision executor.Decision) error {
	if r.failures > 0 {
		r.failures--
		return errors.New("no response")
	}
	r.received = append(r.received, decision)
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
		t.Errorf("failed delivery was counted: %d, %v", got, run.received)
	}
	if got := n.r.deliverDecisions(t.Context(), a, task, run, 0); got != 2 {
		t.Errorf("delivered %d decisions, want 2", got)
	}
	if got := n.r.deliverDecisions(t.Context(), a, task, run, 2); got != 2 {
		t.Errorf("repeated call returned %d, want 2", got)
	}
	want := []executor.Decision{{Step: "ship", Approve: true, By: "ann", Key: task.Approvals["ship"]}, {Step: "undo", By: "bob"}}
	if !slices.Equal(run.received, want) {
		t.Errorf("received %+v, want %+v", run.received, want)
	}
	n.shutdown()
}
