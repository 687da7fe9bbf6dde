package sched

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

var firstDeployment, secondDeployment = fsm.JobID{Build: 1, Seq: 1}, fsm.JobID{Build: 2, Seq: 1}

// deployTwice returns a state in which firstDeployment is on node n1, and secondDeployment is queued. history
// is that of the second commit, or nil.
func deployTwice(t *testing.T, history *fsm.CommitHistory, spec pipeline.Job, then ...fsm.Command) *fsm.State {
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
	push := func(sha string, history *fsm.CommitHistory) {
		build := apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: sha, Commit: fsm.Commit{Repo: "acme/api", SHA: sha}}}).Build
		apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: spec.Environment}})
		plan := fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{spec}}, History: history}
		apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: assign(fsm.JobID{Build: build}), Outcome: plan}})
	}

	spec.Name, spec.Environment = "deploy", "production"
	apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Name: "rack-1", Incarnation: 1, Executor: "process"}}})
	push("a", nil)
	assign(firstDeployment)
	push("b", history)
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
		newer  *fsm.CommitHistory
		spec   pipeline.Job
		exited bool
		then   []fsm.Command
		fix    string // empty if the job is lost
	}{
		"group":                {spec: pipeline.Job{Concurrency: group}, fix: "cancel 1.1"},
		"older commit":         {newer: fsm.NewCommitHistory([]string{"a"}), spec: workflow(false), fix: "cancel 1.1"},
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
		s := deployTwice(t, c.newer, c.spec, c.then...)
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

// placeDeployment returns a world in which a deployment with a group has just been assigned to a host that supports a
// state version. The leases are those of a leader that hears no more from any host.
func placeDeployment(t *testing.T, version uint) (*hostWorld, fsm.AttemptRef, *Leases) {
	w := newHostWorld(t, 0, "a")
	w.fleet["a"] = Presence{Incarnation: 1, Connected: true, StateVersion: fsm.StateVersion}
	w.jobs = []pipeline.Job{{Name: "deploy", Environment: "prod", Concurrency: &pipeline.Concurrency{Group: "g", Limit: 1}}}
	w.jobs[0].When.Manual = true
	w.repair()

	w.pushMain(false)
	w.apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: "prod"}})
	w.run(time.Second)

	w.fleet["a"] = Presence{Incarnation: 1, Connected: true, StateVersion: version}
	w.hung = firstDeployment
	w.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: firstDeployment, Approve: true, By: "ann"}})
	w.run(time.Second)

	j, _ := w.state.Job(firstDeployment)
	return w, j.Ref(j.Attempts[0]), NewLeases(w.state, time.Second, 10*time.Second, w.now.Add(-time.Minute))
}

func TestDeploymentLeavesASilentNodeBeforeItsSteps(t *testing.T) {
	w, ref, leases := placeDeployment(t, fsm.StateVersion)
	for _, lost := range leases.Lost(w.state, w.now) {
		w.apply(fsm.Command{LoseAttempt: &lost})
	}
	if j, _ := w.state.Job(ref.Job); j.Status != fsm.Queued {
		t.Fatalf("the job is %s: %s", j.Status, j.Message)
	}

	late := fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: ref, Ready: true}}
	if _, results := fsm.Apply(w.state, w.state.Index()+1, 1, []fsm.Command{late}); !errors.Is(results[0].Err, fsm.ErrStale) {
		t.Errorf("the lost attempt gets the response %v", results[0].Err)
	}
}

func TestDeploymentStaysOnASilentNodeThatMayHaveStartedIt(t *testing.T) {
	for name, c := range map[string]struct {
		version uint
		then    func(fsm.AttemptRef) []fsm.Command
	}{
		"permission": {fsm.StateVersion, func(ref fsm.AttemptRef) []fsm.Command {
			return []fsm.Command{{StartAttempt: &fsm.StartAttempt{Ref: ref, Ready: true}}}
		}},
		"restore": {fsm.StateVersion, func(fsm.AttemptRef) []fsm.Command {
			return []fsm.Command{{RaiseEpoch: &fsm.RaiseEpoch{Epoch: 9}}}
		}},
		"unknown release": {0, func(fsm.AttemptRef) []fsm.Command { return nil }},
	} {
		w, ref, leases := placeDeployment(t, c.version)
		decidedEarlier := leases.Lost(w.state, w.now)
		w.apply(c.then(ref)...)

		for _, lost := range append(decidedEarlier, leases.Lost(w.state, w.now)...) {
			w.apply(fsm.Command{LoseAttempt: &lost})
		}
		if j, _ := w.state.Job(ref.Job); j.Status != fsm.Assigned {
			t.Errorf("%s: the job is %s", name, j.Status)
		}
	}
}
