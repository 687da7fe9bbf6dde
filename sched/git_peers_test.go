package sched

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestWorkNamesGitPeers(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		planner := f.dial(hello("planner", 1)) // it reports no mirror
		f.push("a")
		plan := planner.waitAssignments(1)[0]
		if peers := planner.works[plan.Ref].GitPeers; len(peers) != 0 {
			t.Errorf("the only node has the peers %v", peers)
		}
		large, mirror := hello("large", 1), hello("mirror", 1)
		large.Node.Capacity.CPU, mirror.Have = 8000, []string{"acme/api"}
		runner := f.dial(large)
		f.dial(mirror)
		f.dial(hello("idle", 1))
		synctest.Wait()
		planner.report(finishReport(plan.Ref, fsm.Outcome{
			Status: fsm.Passed,
			Plan:   &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test", Resources: pipeline.Resources{CPU: 4000}}}},
		}))
		job := runner.waitAssignments(1)[0]
		if peers := runner.works[job.Ref].GitPeers; !slices.Equal(peers, []fsm.NodeID{"planner", "mirror"}) {
			t.Errorf("the job has the peers %v", peers)
		}
	})
}

func TestPlacementPrefersTheNodeWithTheCommit(t *testing.T) {
	s, fleet := fsm.New(), Fleet{}
	apply := func(c fsm.Command) {
		t.Helper()
		var results []fsm.Result
		if s, results = fsm.Apply(s, s.Index()+1, 1, []fsm.Command{c}); results[0].Err != nil {
			t.Fatal(results[0].Err)
		}
	}
	push := func(before, sha string) {
		c := fsm.Commit{
			Repo: "acme/api", CloneURL: "https://example.org/acme/api", Ref: "refs/heads/main", Event: fsm.EventPush,
			Before: before, SHA: sha,
		}
		apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	}
	apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for _, id := range []string{"a", "b", "c"} {
		apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: hello(id, 1).Node}})
		fleet[fsm.NodeID(id)] = Presence{Incarnation: 1, Connected: true, Have: map[string]bool{"acme/api": true}}
	}
	push("0a", "1a")
	plan := fsm.AttemptRef{Job: fsm.JobID{Build: 1}, N: 1}
	apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: plan.Job, N: 1, Node: "b", Incarnation: 1}})
	plan.Token.Index = s.Index()
	job := pipeline.Job{Name: "first", Resources: pipeline.Resources{CPU: 1000}}
	second := job
	second.Name = "second"
	apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan, Outcome: fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job, second}},
	}}})
	push("1a", "2a")

	placed, _ := Plan(s, fleet, time.Time{})
	got := map[fsm.JobID]fsm.NodeID{}
	for _, p := range placed {
		got[p.Job] = p.Node
	}
	// The second job goes to an idle node, because the first takes half of b.
	if want := (map[fsm.JobID]fsm.NodeID{{Build: 1, Seq: 1}: "b", {Build: 1, Seq: 2}: "a", {Build: 2}: "b"}); !maps.Equal(got, want) {
		t.Errorf("placed %v, want %v", got, want)
	}
}

func TestWorkOfAPushHasTheRepositoryID(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
		node := f.dial(hello("n", 1))
		if err := f.log.push(t.Context(), fsm.Commit{Repo: "acme/api", SHA: "a", Bundle: "b"}); err != nil {
			t.Fatal(err)
		}
		work := node.works[node.waitAssignments(1)[0].Ref]
		state, _ := f.log.Watch()
		if repo, ok := state.Repo("acme/api"); !ok || repo.ID == 0 || work.RepoID != repo.ID {
			t.Errorf("the work has repository ID %d, and the repository is %+v", work.RepoID, repo)
		}
	})
}
