package sched

import (
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestCheckpointReports(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		f.push("aaaa")
		n.report(finishReport(n.waitAssignments(1)[0].Ref, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{
			Jobs: []pipeline.Job{{Name: "test", Steps: []pipeline.Step{{Checkpoint: true}, {}, {}}}},
		}}))
		synctest.Wait()
		a, _ := f.job("1.1").Current()
		current := f.job("1.1").Ref(a)
		isStale := func(ref fsm.AttemptRef, step int) bool {
			c := &fsm.Checkpoint{Attempt: ref, Step: step, Blob: fsm.Blob{Digest: "d"}, Key: []byte("k")}
			return n.report(link.Report{Ref: ref, Checkpoint: c}).Stale
		}
		if isStale(current, 0) || isStale(current, 1) || len(f.job("1.1").Checkpoints) != 1 {
			t.Errorf("want one of two checkpoints recorded, and the attempt not stopped: %+v", f.job("1.1"))
		}
		if !isStale(fsm.AttemptRef{Job: current.Job, N: current.N}, 0) {
			t.Error("a checkpoint without the fence token was accepted")
		}
	})
}

func TestRetryFromStepGetsNoEarlierCheckpoint(t *testing.T) {
	got := checkpoints(&fsm.Job{FromStep: 2, Checkpoints: []fsm.Checkpoint{{Step: 0}, {Step: 1}, {Step: 3}}})
	if len(got) != 2 || got[0].Step != 1 {
		t.Errorf("got %+v, want the checkpoints after steps 1 and 3", got)
	}
}
