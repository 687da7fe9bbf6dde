package sched

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

var firstDeployment, secondDeployment = fsm.JobID{Build: 1, Seq: 1}, fsm.JobID{Build: 2, Seq: 1}

// deployTwice returns a state in which firstDeployment is on node n1, and secondDeployment is queued.
func deployTwice(t *testing.T, spec pipeline.Job, then ...fsm.Command) *fsm.State {
	t.Helper()
	s := fsm.New()
	apply := func(c fsm.Command) fsm.Result {
		t.Helper()
		next, results := fsm.Apply(s, s.Index()+1, 1, []fsm.Command{c})
		if results[0].Err != nil {
			t.Fatal(results[0].Err)
		}
		s = next
		return results[0]
	}
	assign := func(id fsm.JobID) fsm.AttemptRef {
		apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1", Incarnation: 1}})
		j, _ := s.Job(id)
		return j.Ref(j.Attempts[0])
	}
	push := func(sha string) {
		build := apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: sha, Commit: fsm.Commit{Repo: "acme/api", SHA: sha}}}).Build
		apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: spec.Environment}})
		plan := fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{spec}}}
		apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: assign(fsm.JobID{Build: build}), Outcome: plan}})
	}

	spec.Name, spec.Environment = "deploy", "production"
	apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Name: "rack-1", Incarnation: 1, Executor: "process"}}})
	push("a")
	assign(firstDeployment)
	push("b")
	for _, c := range then {
		apply(c)
	}
	return s
}

func TestDeploymentKeepsItsGroupOnASilentNode(t *testing.T) {
	group := &pipeline.Concurrency{Group: "production", Limit: 1}
	workflow := func(cancels bool) pipeline.Job {
		return pipeline.Job{Workflow: &jobspec.Spec{
			File: "ci.yml", Key: "deploy", RunsIf: jobspec.Succeeded,
			Groups: []jobspec.Group{{Name: "production", Holder: "ci.yml", CancelInProgress: cancels}},
		}}
	}
	cancel := []fsm.Command{{CancelJob: &fsm.CancelJob{Job: firstDeployment, By: "ann"}}}

	for name, c := range map[string]struct {
		spec   pipeline.Job
		exited bool
		then   []fsm.Command
		fix    string // empty if the job is lost
	}{
		"group":                {spec: pipeline.Job{Concurrency: group}, fix: "cancel 1.1"},
		"workflow":             {spec: workflow(false), fix: "cancel 1.1"},
		"replaced":             {spec: workflow(true), fix: "cancel 1.1"},
		"narwhal has crashed":  {spec: workflow(false), exited: true, fix: "cancel 1.1"},
		"with retries":         {spec: pipeline.Job{Concurrency: group, Retry: &pipeline.Retry{Max: 1}}, fix: "cancel 1.1"},
		"replaced, canceled":   {spec: workflow(true), then: cancel},
		"build canceled":       {spec: workflow(true), then: []fsm.Command{{CancelBuild: &fsm.CancelBuild{Build: 1, By: "ann"}}}},
		"canceled":             {spec: workflow(false), then: cancel},
		"no group":             {},
		"safe to repeat":       {spec: pipeline.Job{Concurrency: group, ExplicitRerun: true}},
		"stopped by its lease": {spec: pipeline.Job{Concurrency: group, OnNodeLoss: pipeline.NodeLossFail}},
	} {
		s := deployTwice(t, c.spec, c.then...)
		start := time.Unix(1, 0)
		now := start.Add(10 * time.Minute)
		leases := NewLeases(s, time.Second, 10*time.Second, start)
		leases.ObserveProbe("n1", c.exited, start.Add(time.Second))

		if lost := leases.Lost(s, now); (len(lost) > 0) != (c.fix == "") {
			t.Errorf("%s: lost attempts: %v", name, lost)
		}
		for _, id := range []fsm.JobID{firstDeployment, secondDeployment} {
			j, _ := s.Job(id)
			if why := Why(s, leases.Fleet(now), now, j)[0][0].Message; !strings.Contains(why, c.fix) {
				t.Errorf("%s: the reason of job %s lacks %q: %s", name, id, c.fix, why)
			}
		}
	}
}
