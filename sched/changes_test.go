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

func (p *branchFixture) apply(c fsm.Command) uint64 {
	p.t.Helper()
	next, results := fsm.Apply(p.s, p.s.Index()+1, 1, []fsm.Command{c})
	if results[0].Err != nil {
		p.t.Fatalf("%+v: %v", c, results[0].Err)
	}
	p.s = next
	return next.Index()
}

func (p *branchFixture) push(before, sha string) fsm.BuildID {
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.org/acme/api", SHA: sha, Before: before, Event: fsm.EventPush, Ref: "refs/heads/main",
	}
	p.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	b, _ := p.s.BuildByKey(c.Key())
	return b.ID
}

// end assigns a job and finishes it with the outcome o.
func (p *branchFixture) end(b fsm.BuildID, seq uint32, o fsm.Outcome) {
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: b, Seq: seq}, N: 1}
	ref.Token.Index = p.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: ref.Job, N: 1, Node: "n1"}})
	p.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: o}})
}

func (p *branchFixture) plan(b fsm.BuildID, jobs ...pipeline.Job) {
	p.end(b, 0, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}})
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
		play func(p *branchFixture, b fsm.BuildID)
		want string
	}{
		{"not planned", func(*branchFixture, fsm.BuildID) {}, "a"},
		{"without a valid plan", func(p *branchFixture, b fsm.BuildID) { p.end(b, 0, fsm.Outcome{Status: fsm.Failed}) }, "a"},
		{"running", func(p *branchFixture, b fsm.BuildID) { p.plan(b, web) }, "b"},
		{"running with cancel_in_progress", func(p *branchFixture, b fsm.BuildID) { p.plan(b, grouped) }, "a"},
		{"passed", func(p *branchFixture, b fsm.BuildID) { p.plan(b, grouped); p.end(b, 1, passed) }, "b"},
		{"failed", func(p *branchFixture, b fsm.BuildID) {
			p.plan(b, grouped)
			p.end(b, 1, fsm.Outcome{Status: fsm.Failed})
		}, "b"},
		{"awaiting approval", func(p *branchFixture, b fsm.BuildID) { p.plan(b, grouped, ship, notify); p.end(b, 1, passed) }, "b"},
		{"canceled", func(p *branchFixture, b fsm.BuildID) {
			p.plan(b, web)
			p.apply(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: b, By: "otter"}})
		}, "a"},
		{"replaced", func(p *branchFixture, b fsm.BuildID) {
			p.plan(b, grouped)
			p.plan(p.push("b", "x"), grouped)
		}, "a"},
	} {
		p := &branchFixture{t, fsm.New()}
		p.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}})
		tt.play(p, p.push("a", "b"))
		next := p.push("b", "c")
		if got := Work(p.s, fsm.AttemptRef{Job: fsm.JobID{Build: next}}).Commit.Before; got != tt.want {
			t.Errorf("previous build %s: the diff base is %q, want %q", tt.name, got, tt.want)
		}
	}

	p := &branchFixture{t, fsm.New()}
	before := "0"
	for _, sha := range []string{"1", "2", "3"} { // none of them is planned
		p.push(before, sha)
		before = sha
	}
	last := p.push(before, "4")
	if got := Work(p.s, fsm.AttemptRef{Job: fsm.JobID{Build: last}}).Commit.Before; got != "0" {
		t.Errorf("after three unplanned builds the diff base is %q, want 0", got)
	}
}

// The pushes in a gap are never built, so the push after the gap covers their changes.
func TestChangesAreCountedAcrossAGap(t *testing.T) {
	p := &branchFixture{t, fsm.New()}
	p.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	p.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}})
	p.plan(p.push("a", "b"), pipeline.Job{Name: "web"})
	w := Work(p.s, fsm.AttemptRef{Job: fsm.JobID{Build: p.push("c", "d")}})
	if w.Commit.Before != "b" || !w.CheckRef {
		t.Errorf("changes are counted from %q and CheckRef is %v, want b and true", w.Commit.Before, w.CheckRef)
	}
	if w := Work(p.s, fsm.AttemptRef{Job: fsm.JobID{Build: p.push("d", "e")}}); w.Commit.Before != "b" {
		t.Errorf("the next push counts its changes from %q, want b", w.Commit.Before)
	}
}

func TestWorkNamesTheNewestBuild(t *testing.T) {
	p := &branchFixture{t, fsm.New()}
	first, second := p.push("a", "b"), p.push("b", "c")
	if got := Work(p.s, fsm.AttemptRef{Job: fsm.JobID{Build: first}}).NewestBuild; got != second {
		t.Errorf("got build %d, want %d", got, second)
	}
}
