package sched

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// branchFixture drives the pushes to one branch and their builds.
type branchFixture struct {
	t *testing.T
	s *fsm.State
}

func (f *branchFixture) apply(c fsm.Command) uint64 {
	f.t.Helper()
	next, results := fsm.Apply(f.s, f.s.Index()+1, 1, []fsm.Command{c})
	if results[0].Err != nil {
		f.t.Fatalf("%+v: %v", c, results[0].Err)
	}
	f.s = next
	return next.Index()
}

func (f *branchFixture) push(before, sha string) fsm.BuildID {
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.org/acme/api", SHA: sha, Before: before, Event: fsm.EventPush, Ref: "refs/heads/main",
	}
	f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	b, _ := f.s.BuildByKey(c.Key())
	return b.ID
}

// end assigns a job and finishes it with the outcome o.
func (f *branchFixture) end(b fsm.BuildID, seq uint32, o fsm.Outcome) {
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: b, Seq: seq}, N: 1}
	ref.Token.Index = f.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: ref.Job, N: 1, Node: "n1"}})
	f.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: o}})
}

func (f *branchFixture) plan(b fsm.BuildID, jobs ...pipeline.Job) {
	f.end(b, 0, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}})
}

// TestDiffBase pushes to a branch while the previous build is in various states. If that build has not tested its
// commit and may never do so, the new build must cover its changes.
func TestDiffBase(t *testing.T) {
	passed := fsm.Outcome{Status: fsm.Passed}
	web := pipeline.Job{Name: "web"}
	group := &pipeline.Concurrency{Group: "main", Limit: 1, CancelInProgress: true, PerBuild: true}
	grouped := web
	grouped.Concurrency = group
	ship := pipeline.Job{Name: "ship", Needs: []string{"web"}, When: pipeline.When{Manual: true}, Concurrency: group}
	notify := pipeline.Job{Name: "tell", Needs: []string{"ship"}, Concurrency: group}
	for _, tt := range []struct {
		name string
		play func(f *branchFixture, b fsm.BuildID)
		want string
	}{
		{"not planned", func(*branchFixture, fsm.BuildID) {}, "a"},
		{"without a valid plan", func(f *branchFixture, b fsm.BuildID) { f.end(b, 0, fsm.Outcome{Status: fsm.Failed}) }, "a"},
		{"running", func(f *branchFixture, b fsm.BuildID) { f.plan(b, web) }, "b"},
		{"running with cancel_in_progress", func(f *branchFixture, b fsm.BuildID) { f.plan(b, grouped) }, "a"},
		{"passed", func(f *branchFixture, b fsm.BuildID) { f.plan(b, grouped); f.end(b, 1, passed) }, "b"},
		{"failed", func(f *branchFixture, b fsm.BuildID) {
			f.plan(b, grouped)
			f.end(b, 1, fsm.Outcome{Status: fsm.Failed})
		}, "b"},
		{"awaiting approval", func(f *branchFixture, b fsm.BuildID) { f.plan(b, grouped, ship, notify); f.end(b, 1, passed) }, "b"},
		{"canceled", func(f *branchFixture, b fsm.BuildID) {
			f.plan(b, web)
			f.apply(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: b, By: "otter"}})
		}, "a"},
		{"replaced", func(f *branchFixture, b fsm.BuildID) {
			f.plan(b, grouped)
			f.plan(f.push("b", "x"), grouped)
		}, "a"},
	} {
		f := &branchFixture{t, fsm.New()}
		f.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}})
		tt.play(f, f.push("a", "b"))
		next := f.push("b", "c")
		if got := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: next}}).Commit.Before; got != tt.want {
			t.Errorf("previous build %s: the diff base is %q, want %q", tt.name, got, tt.want)
		}
	}

	f := &branchFixture{t, fsm.New()}
	before := "0"
	for _, sha := range []string{"1", "2", "3"} { // none of them is planned
		f.push(before, sha)
		before = sha
	}
	last := f.push(before, "4")
	if got := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: last}}).Commit.Before; got != "0" {
		t.Errorf("after three unplanned builds the diff base is %q, want 0", got)
	}
}

// The pushes in a gap are never built, so the push after the gap covers their changes.
func TestChangesAreCountedAcrossAGap(t *testing.T) {
	f := &branchFixture{t, fsm.New()}
	f.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	f.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}})
	f.plan(f.push("a", "b"), pipeline.Job{Name: "web"})
	w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: f.push("c", "d")}})
	if w.Commit.Before != "b" || !w.CheckRef {
		t.Errorf("changes are counted from %q and CheckRef is %v, want b and true", w.Commit.Before, w.CheckRef)
	}
	if w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: f.push("d", "e")}}); w.Commit.Before != "b" {
		t.Errorf("the next push counts its changes from %q, want b", w.Commit.Before)
	}
}

func TestWorkNamesTheNewestBuild(t *testing.T) {
	f := &branchFixture{t, fsm.New()}
	first, second := f.push("a", "b"), f.push("b", "c")
	if got := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: first}}).NewestBuild; got != second {
		t.Errorf("got build %d, want %d", got, second)
	}
}
