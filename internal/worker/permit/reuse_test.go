package permit

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// Two jobs with the same inputs can run at once, so a result can be replaced while a worker reuses it.
func TestReuseOfAReplacedResult(t *testing.T) {
	r := newRunningJob(t)
	report := fsm.ReuseReport{Scope: sched.Work(r.state, r.ref).ResultScopes[0], Key: "key"}
	first, _ := r.state.Build(1)
	own, _ := r.state.Job(r.ref.Job)

	pass := func(id fsm.JobID, o fsm.Outcome) {
		r.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1"}})
		j, _ := r.state.Job(id)
		o.Status = fsm.Passed
		r.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(j.Attempts[0]), Outcome: o}})
	}
	capacity := pipeline.Resources{CPU: 4000, Memory: 8 << 30}
	r.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Capacity: capacity}}})
	for _, id := range []fsm.BuildID{2, 3} {
		r.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint(id), Commit: first.Commit}})
		pass(fsm.JobID{Build: id}, fsm.Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{*own.Spec}}})
		pass(fsm.JobID{Build: id, Seq: 1}, fsm.Outcome{Reuse: &report})
	}

	for claimed, want := range map[fsm.JobID]string{
		{Build: 2, Seq: 1}: "2.1 ", {Build: 3, Seq: 1}: "3.1 key", {Build: 2}: "3.1 key", {Build: 9, Seq: 1}: "3.1 key",
	} {
		report.From = &claimed
		got := r.report(fsm.Outcome{Status: fsm.Passed, Reuse: &report}).Reuse
		if text := got.From.String() + " " + got.Key; text != want {
			t.Errorf("the claim of job %s has the source and key %q, want %q", claimed, text, want)
		}
	}
}
