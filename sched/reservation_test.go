package sched

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// reservationCase is a build with one job, in a cluster with the reserved node "r".
type reservationCase struct {
	name, pattern string
	change        func(*fsm.Commit) // of a push to main of acme/api
	environment   string
	plan, run     bool   // whether the plan job and the job may use the node
	reason        string // part of the refusal of the job
}

func asFork(c *fsm.Commit) { c.Event, c.Ref, c.Fork = fsm.EventPullRequest, "refs/pull/7/head", true }

func onTopic(c *fsm.Commit) { c.Ref = "refs/heads/topic" }

func inRepo(repo string) func(*fsm.Commit) {
	return func(c *fsm.Commit) { c.Repo, c.CloneURL = repo, "https://forge.test/"+repo }
}

func TestReservedNode(t *testing.T) {
	for _, c := range []reservationCase{
		{name: "repository", pattern: "acme/api", plan: true, run: true},
		{name: "any branch", pattern: "acme/api", change: onTopic, plan: true, run: true},
		{name: "group", pattern: "acme/**", change: inRepo("acme/web"), plan: true, run: true},
		{name: "other repository", pattern: "acme/api", change: inRepo("acme/web"), reason: "belongs to acme/web"},
		{name: "fork", pattern: "**", change: asFork, reason: "trust level fork"},
		{name: "environment with refs", pattern: "acme/api:production", environment: "production", run: true},
		{name: "environment with approvers", pattern: "acme/api:gated", change: onTopic, environment: "gated", run: true},
		{name: "no environment", pattern: "acme/api:production", reason: "has no environment"},
		{name: "other environment", pattern: "acme/api:production", environment: "open", reason: "environment is open"},
		{name: "unprotected environment", pattern: "acme/api:open", environment: "open", reason: "any branch can use"},
		{name: "only events", pattern: "acme/api:pushes", environment: "pushes", reason: "any branch can use"},
		{
			name: "same name in another repository", pattern: "acme/api:production", change: inRepo("acme/web"),
			environment: "production", reason: "belongs to acme/web",
		},
	} {
		t.Run(c.name, c.check)
	}
}

func (c reservationCase) check(t *testing.T) {
	l := c.newLog(t)
	plan, job := fsm.JobID{Build: 1}, fsm.JobID{Build: 1, Seq: 1}
	wantAdmitted(t, l, plan, c.plan, "")
	l.mustPropose(t, fsm.Command{AssignJob: &fsm.AssignJob{Job: plan, N: 1, Node: "other", Incarnation: 1}})
	s, _ := l.Watch()
	j, _ := s.Job(plan)
	outcome := fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
		{Name: "ship", Environment: c.environment, Labels: map[string]string{"node": "r"}},
	}}, Verification: &fsm.RefVerification{Result: fsm.Verified, Head: "aaaa"}}
	l.mustPropose(t, fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(j.Attempts[0]), Outcome: outcome}})
	if c.environment == "gated" {
		l.mustPropose(t, fsm.Command{DecideJob: &fsm.DecideJob{Job: job, Approve: true, By: "ann"}})
	}
	wantAdmitted(t, l, job, c.run, c.reason)
}

// newLog returns a log with two nodes, two repositories with environments, and the case's build.
func (c reservationCase) newLog(t *testing.T) *fakeLog {
	l := newFakeLog()
	reserved := hello("r", 1).Node
	reserved.Labels, reserved.ReservedFor = map[string]string{"node": "r"}, []string{"unrelated/repo", c.pattern}
	l.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	l.mustPropose(t, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: reserved}})
	l.mustPropose(t, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: hello("other", 1).Node}})
	for _, repo := range []string{"acme/api", "acme/web"} {
		l.mustPropose(t, fsm.Command{AddRepo: &fsm.AddRepo{Name: repo, CloneURL: "https://forge.test/" + repo, By: "ann"}})
		for _, env := range []fsm.SetEnvironment{
			{Name: "production", Restriction: &fsm.Restriction{Refs: []string{"refs/heads/main"}}},
			{Name: "pushes", Restriction: &fsm.Restriction{Events: []fsm.Event{fsm.EventPush}}},
			{Name: "gated", Approvers: []string{"ann"}},
			{Name: "open"},
		} {
			env.Repo, env.By = repo, "ann"
			l.mustPropose(t, fsm.Command{SetEnvironment: &env})
		}
	}
	commit := fsm.Commit{SHA: "aaaa", Ref: "refs/heads/main", Event: fsm.EventPush}
	if inRepo("acme/api")(&commit); c.change != nil {
		c.change(&commit)
	}
	if err := l.push(t.Context(), commit); err != nil {
		t.Fatal(err)
	}
	return l
}

// wantAdmitted checks that Plan, Why, Apply and Work agree on whether a queued job may use node r.
func wantAdmitted(t *testing.T, l *fakeLog, id fsm.JobID, want bool, reason string) {
	t.Helper()
	s, _ := l.Watch()
	j, _ := s.Job(id)
	fleet := Fleet{"r": {Incarnation: 1, Connected: true, Reserved: true}}
	if placed, _ := Plan(s, fleet, time.Now()); (len(placed) == 1) != want {
		t.Errorf("job %s (%s): placements %+v, want admitted = %v", id, j.Status, placed, want)
	}
	why := Why(s, fleet, time.Now(), j)[0][1]
	if refused := why.Code == fsm.ReasonReservedFor; refused == want || !strings.Contains(why.Message, reason) {
		t.Errorf("job %s: reason %+v, want admitted = %v and %q", id, why, want, reason)
	}
	assign := &fsm.AssignJob{Job: id, N: 1, Node: "r", Incarnation: 1}
	s, results := fsm.Apply(s, s.Index()+1, 1, []fsm.Command{{AssignJob: assign}})
	if errors.Is(results[0].Err, fsm.ErrNodeChanged) == want {
		t.Errorf("job %s: Apply returned %v, want admitted = %v", id, results[0].Err, want)
	}
	if w := Work(s, fsm.AttemptRef{Job: id}); (w.Reservation != "") != want {
		t.Errorf("job %s: the work has the reservation %q, want admitted = %v", id, w.Reservation, want)
	}
}

func TestReservedNodeWaitsForTheStateVersion(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 7}})
		h := hello("r", 1)
		h.Node.ReservedFor = []string{"acme/api"}
		n := f.dial(h)
		if n.receive().Reserved {
			t.Error("the reservation was confirmed before the state has it")
		}
		f.push("aaaa")
		synctest.Wait()
		reasons, err := f.d.Why(f.job("1.0").ID)
		if err != nil || reasons[0][0].Code != fsm.ReasonOutdated {
			t.Fatalf("reasons %+v, error %v", reasons, err)
		}
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
		for !n.receive().Reserved {
		}
		if w := n.waitAssignments(1)[0].Work; w.Reservation != "acme/api" {
			t.Errorf("the work has the reservation %q", w.Reservation)
		}
	})
}
