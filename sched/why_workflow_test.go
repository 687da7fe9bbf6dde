package sched

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestWhyWorkflowJobWaits(t *testing.T) {
	s := fsm.New()
	apply := func(c fsm.Command) {
		t.Helper()
		next, results := fsm.Apply(s, s.Index()+1, 1, []fsm.Command{c})
		if s = next; results[0].Err != nil {
			t.Fatal(results[0].Err)
		}
	}
	apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Incarnation: 1}}})
	apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: fsm.Commit{Repo: "acme/api", SHA: "a"}}})
	apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: fsm.JobID{Build: 1}, N: 1, Node: "n1", Incarnation: 1}})
	spec := &jobspec.Spec{File: "ci.yml", Key: "test", RunsIf: jobspec.Succeeded, MaxParallel: 1}
	plan, _ := s.Job(fsm.JobID{Build: 1})
	apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan.Ref(plan.Attempts[0]), Outcome: fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
			{Name: "ci/test (1)", Of: "ci/test", Workflow: spec}, {Name: "ci/test (2)", Of: "ci/test", Workflow: spec},
		}},
	}}})
	first, _ := s.Job(fsm.JobID{Build: 1, Seq: 1})
	second, _ := s.Job(fsm.JobID{Build: 1, Seq: 2})

	released := Fleet{"n1": {Incarnation: 1, Connected: true, StateVersion: 10}}
	placed, _ := Plan(s, released, time.Time{})
	why := Why(s, released, time.Time{}, first, second)
	if len(placed) != 0 || why[0][0].Code != fsm.ReasonOutdated || !strings.Contains(why[1][0].Message, "max-parallel: 1") {
		t.Errorf("with a node of the last release, got %v and the reasons %v", placed, why)
	}
	current := Fleet{"n1": {Incarnation: 1, Connected: true, StateVersion: fsm.StateVersion}}
	if placed, _ = Plan(s, current, time.Time{}); len(placed) != 1 || placed[0].Job != first.ID {
		t.Errorf("got %v, want only the first job", placed)
	}
}
