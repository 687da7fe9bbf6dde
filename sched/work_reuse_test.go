package sched

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Durations change with every run. If a parallel job with "reuse" got them, a reused job and a sibling that runs could
// divide the tests differently, and both omit a test.
func TestReusableParallelJobGetsNoDurations(t *testing.T) {
	s := fsm.New()
	apply := func(c fsm.Command) fsm.Result {
		next, results := fsm.Apply(s, s.Index()+1, 1, []fsm.Command{c})
		if s = next; results[0].Err != nil {
			t.Fatalf("%+v: %v", c, results[0].Err)
		}
		return results[0]
	}
	run := func(id fsm.JobID, o fsm.Outcome) *link.Work {
		ref := fsm.AttemptRef{Job: id, N: 1}
		ref.Token.Index = apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1"}}).Index
		w := Work(s, ref)
		apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: o}})
		return w
	}
	build := func(sha string, reuse *pipeline.Reuse) *link.Work {
		c := fsm.Commit{Repo: "acme/api", CloneURL: "https://git.example.com/acme/api", SHA: sha, Event: fsm.EventManual}
		id := apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: sha, Commit: c}}).Build
		job := pipeline.Job{Name: "test (1/1)", Of: "test", Shard: pipeline.Shard{Index: 1, Total: 1}, Reuse: reuse}
		run(fsm.JobID{Build: id}, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}}})
		durations := fsm.DurationTable{}.Append(1, time.Second)
		return run(fsm.JobID{Build: id, Seq: 1}, fsm.Outcome{Status: fsm.Passed, Durations: durations})
	}
	apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}})
	build("aaaa", nil)
	if w := build("bbbb", nil); len(w.Durations) == 0 || w.ResultScopes != nil {
		t.Errorf("without reuse: durations %v, result scopes %v", w.Durations, w.ResultScopes)
	}
	if w := build("cccc", &pipeline.Reuse{}); len(w.Durations) != 0 || len(w.ResultScopes) == 0 {
		t.Errorf("with reuse: durations %v, result scopes %v", w.Durations, w.ResultScopes)
	}
}
