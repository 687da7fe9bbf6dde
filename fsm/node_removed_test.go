package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// removalFixture is a state with one node, n1, which runs job 1.1.
type removalFixture struct {
	t *testing.T
	*State
}

var registerN1 = Command{UpsertNode: &UpsertNode{
	Node: Node{ID: "n1", Name: "rack-1", Incarnation: 1, Capacity: pipeline.Resources{CPU: 1 << 20}},
}}

func newRemovalFixture(t *testing.T, version uint, loss pipeline.NodeLoss) *removalFixture {
	f := &removalFixture{t, New()}
	f.apply(Command{RaiseVersion: &RaiseVersion{Version: version}}, nil)
	f.apply(registerN1, nil)
	f.apply(Command{AddBuild: &AddBuild{Key: "k", Commit: Commit{Repo: "acme/api", SHA: "a", Bundle: "bundle"}}}, nil)
	f.apply(Command{AssignJob: &AssignJob{Job: JobID{Build: 1}, N: 1, Node: "n1", Incarnation: 1}}, nil)
	plan := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "build", OnNodeLoss: loss}}}
	f.apply(Command{FinishAttempt: &FinishAttempt{Ref: f.attempt(0), Outcome: Outcome{Status: Passed, Plan: plan}}}, nil)
	f.apply(Command{AssignJob: &AssignJob{Job: JobID{Build: 1, Seq: 1}, N: 1, Node: "n1", Incarnation: 1}}, nil)
	return f
}

func (f *removalFixture) attempt(seq uint32) AttemptRef {
	j, _ := f.Job(JobID{Build: 1, Seq: seq})
	a, _ := j.Current()
	return j.Ref(a)
}

func (f *removalFixture) apply(c Command, want error) {
	f.t.Helper()
	next, results := Apply(f.State, f.Index()+1, 1, []Command{c})
	if !errors.Is(results[0].Err, want) {
		f.t.Fatalf("%+v: got error %v, want %v", c, results[0].Err, want)
	}
	if err := next.Verify(); err != nil {
		f.t.Fatal(err)
	}
	f.State = next
}

func TestRemoveDeadNode(t *testing.T) {
	remove := Command{RemoveDeadNode: &RemoveDeadNode{Node: "n1", Name: "rack-1", By: "alice"}}
	t.Run("requeues jobs and rejects the node", func(t *testing.T) {
		f := newRemovalFixture(t, StateVersion, "")
		f.apply(remove, nil)
		f.apply(remove, nil)
		if f.QueuedCount() != 1 {
			t.Errorf("%d jobs are queued, want 1", f.QueuedCount())
		}
		events := slices.Collect(f.AuditEvents(0))
		if len(events) != 1 || events[0].Did != AuditNodeRemoved || events[0].By != "alice" {
			t.Errorf("want one removal by alice in the audit log, got %d events", len(events))
		}
		var snapshot bytes.Buffer
		_, err := f.WriteTo(&snapshot)
		if err == nil {
			f.State, err = Restore(&snapshot)
		}
		if err != nil {
			t.Fatal(err)
		}
		f.apply(registerN1, ErrNodeRemoved)
	})
	t.Run("waits for the lease of an exclusive job", func(t *testing.T) {
		f := newRemovalFixture(t, StateVersion, pipeline.NodeLossFail)
		f.apply(remove, ErrNodeBusy)
		f.apply(Command{LoseAttempt: &LoseAttempt{Ref: f.attempt(1)}}, nil)
		f.apply(remove, nil)
	})
	t.Run("needs its state version", func(t *testing.T) {
		newRemovalFixture(t, stateversion.Repos-1, "").apply(remove, ErrVersionTooNew)
	})
	t.Run("forgets the oldest removal", func(t *testing.T) {
		f := newRemovalFixture(t, StateVersion, "")
		for i := range maxRemovedNodes + 1 {
			f.apply(Command{RemoveDeadNode: &RemoveDeadNode{Node: NodeID(fmt.Sprint(i))}}, nil)
		}
		if len(f.RemovedNodes()) != maxRemovedNodes || f.NodeRemoved("0") {
			t.Errorf("removed nodes: %v", f.RemovedNodes())
		}
	})
}
