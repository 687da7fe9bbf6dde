package planner

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/link"
)

// fakeRemote is a repository whose ref points to head.
type fakeRemote struct {
	*fakeCheckout
	head     string
	contains bool
	err      error
	message  string
}

func (f *fakeRemote) RefHead(context.Context, fsm.Commit, fsm.BuildID) (string, error) {
	return f.head, f.err
}

func (f *fakeRemote) Verify(context.Context, fsm.Commit, string, fsm.BuildID) (fsm.Verification, error) {
	if f.contains {
		return fsm.Verified, nil
	}
	return fsm.NotOnRef, nil
}

func (f *fakeRemote) Message(context.Context, fsm.Commit) (string, error) { return f.message, nil }

// planWith runs a plan job against a remote and returns its outcome.
func planWith(t *testing.T, remote fakeRemote, work link.Work) fsm.Outcome {
	t.Helper()
	if remote.fakeCheckout == nil {
		remote.fakeCheckout = &fakeCheckout{content: map[string]string{"narwhal.yaml": "steps: [{command: make}]"}}
	}
	work.Kind, work.Name = fsm.KindPlan, fsm.PlanName
	p := New(Config{Checkout: &remote}, Job{Work: &work, Build: 1, Logf: t.Logf})
	return p.Run(t.Context(), func() error { return remote.fetchErr })
}

func TestPlanChecksTheRef(t *testing.T) {
	down := errors.New("connection refused")
	gone := &fakeCheckout{fetchErr: errors.New("no such commit")}
	unverified := commit()
	unverified.Unverified = true
	push, request := link.Work{Commit: commit(), CheckRef: true}, link.Work{Commit: unverified, CheckRef: true}
	for name, c := range map[string]struct {
		remote fakeRemote
		work   link.Work
		status fsm.Status
		check  *fsm.RefCheck
	}{
		"push in order":                     {fakeRemote{err: down}, link.Work{Commit: commit()}, fsm.Passed, nil},
		"push after a gap":                  {fakeRemote{head: "b"}, push, fsm.Passed, &fsm.RefCheck{Head: "b"}},
		"push, remote is down":              {fakeRemote{err: down}, push, fsm.Errored, nil},
		"push of a deleted commit":          {fakeRemote{fakeCheckout: gone, head: "b"}, push, fsm.Errored, &fsm.RefCheck{Head: "b"}},
		"push without a file":               {fakeRemote{fakeCheckout: &fakeCheckout{}, head: "b"}, push, fsm.Errored, &fsm.RefCheck{Head: "b"}},
		"unverified commit on the ref":      {fakeRemote{head: "b", contains: true}, request, fsm.Passed, &fsm.RefCheck{Head: "b", Contains: true}},
		"unverified commit not on the ref":  {fakeRemote{head: "b"}, request, fsm.Passed, &fsm.RefCheck{Head: "b"}},
		"unverified commit, remote is down": {fakeRemote{err: down}, request, fsm.Passed, nil},
	} {
		t.Run(name, func(t *testing.T) {
			o := planWith(t, c.remote, c.work)
			if o.Status != c.status || !reflect.DeepEqual(o.Ref, c.check) {
				t.Errorf("got %s with %+v, want %s with %+v", o.Status, o.Ref, c.status, c.check)
			}
			if want := name == "push without a file"; o.NoPipeline != want {
				t.Errorf("NoPipeline is %v, want %v", o.NoPipeline, want)
			}
		})
	}
}

// The mirror already has the commit of a tag, a schedule or a fast-forward, so only the lookup meets the outage.
func TestPlanWaitsForVerificationDuringOutage(t *testing.T) {
	down := fakeRemote{err: errors.New("connection refused")}
	requested := commit()
	requested.Unverified = true

	for name, work := range map[string]link.Work{
		"a webhook":      {Commit: commit(), VerifyRef: true, MayWait: true},
		"an API request": {Commit: requested, VerifyRef: true, MayWait: true},
		"the last try":   {Commit: commit(), VerifyRef: true, OutageTries: 5},
	} {
		if o := planWith(t, down, work); o.Status != fsm.Errored || o.FailedStart != failedstart.Origin {
			t.Errorf("%s: got %s with the failed start %q, want an outage", name, o.Status, o.FailedStart)
		}
	}
}

type missingCommitError struct{}

func (missingCommitError) Error() string   { return "no such commit" }
func (missingCommitError) Permanent() bool { return true }

func TestPlanWaitsForServerThatLags(t *testing.T) {
	pushed := commit()
	pushed.Event = fsm.EventPush
	pushed.Previous = "previous"

	for _, tt := range []struct {
		head  string
		tries int
		waits bool
	}{{"previous", 0, true}, {"previous", maxLagTries, false}, {"rewritten", 0, false}} {
		remote := fakeRemote{fakeCheckout: &fakeCheckout{fetchErr: missingCommitError{}}, head: tt.head}
		o := planWith(t, remote, link.Work{Commit: pushed, VerifyRef: true, MayWait: true, OutageTries: tt.tries})
		if o.FailedStart.Waits() != tt.waits || o.Permanent == tt.waits {
			t.Errorf("%+v: got %+v", tt, o)
		}
	}
}

// The plan job itself finds that a pull request is a fork's, so its plan must already be that of a fork.
func TestPlanOfAPullRequestOnNoBranch(t *testing.T) {
	c := commit()
	c.Event, c.Ref, c.PullRequest = fsm.EventPullRequest, "refs/pull/7/head", 7
	work := link.Work{Commit: c, VerifyRef: true}
	for _, onBranch := range []bool{true, false} {
		file := &fakeCheckout{content: map[string]string{"narwhal.yaml": "concurrency: {group: g}\nsteps: [{command: make}]"}}
		o := planWith(t, fakeRemote{fakeCheckout: file, head: c.SHA, contains: onBranch}, work)
		if group := o.Plan.Jobs[0].Concurrency.Group; (group == "g") != onBranch {
			t.Errorf("on a branch: %v, but the group is %q", onBranch, group)
		}
	}
	if o := planWith(t, fakeRemote{err: errors.New("connection refused")}, work); o.Cause != fsm.CauseCheckout {
		t.Errorf("without the remote: got %s %s, want an error instead of a fork's build", o.Status, o.Cause)
	}
}

func TestPlanReadsAClaimedAuthorFromGit(t *testing.T) {
	for _, claimed := range []bool{true, false} {
		c := commit()
		c.Unverified, c.Author = claimed, "claimed"
		o := planWith(t, fakeRemote{head: c.SHA, contains: true}, link.Work{Commit: c, VerifyRef: true})
		if (o.Text != nil) != claimed {
			t.Errorf("from an API request: %v, but the text is %+v", claimed, o.Text)
		}
	}
}

func TestSkipMarkers(t *testing.T) {
	for event, want := range map[fsm.Event]string{
		fsm.EventPush: "[skip ci]", fsm.EventTag: "", fsm.EventPullRequest: "", fsm.EventManual: "", fsm.EventSchedule: "",
	} {
		c := commit()
		c.Event = event
		if o := planWith(t, fakeRemote{message: "bump\n\n[skip ci]"}, link.Work{Commit: c}); o.SkipMarker != want {
			t.Errorf("%s: got the marker %q, want %q", event, o.SkipMarker, want)
		}
	}
}

func TestFailedPlanOfAScheduleReportsTheSchedules(t *testing.T) {
	c := commit()
	c.Event = fsm.EventSchedule
	o := planWith(t, fakeRemote{}, link.Work{Commit: c, Inputs: map[string]string{"removed": "1"}})
	if o.Status != fsm.Errored || o.Schedules == nil || len(*o.Schedules) != 0 {
		t.Errorf("got %s with the schedules %v, want an error and an empty list", o.Status, o.Schedules)
	}
}

func TestPlanOfAManualBuildWithAnotherEvent(t *testing.T) {
	git := fakeRemote{fakeCheckout: &fakeCheckout{content: map[string]string{"narwhal.yaml": `
inputs: {target: {required: true}}
clone: {merge: true}
jobs:
  check: {when: {event: pull_request, branch: trunk}, steps: [{command: make}]}
  ship: {when: {event: manual}, steps: [{command: make}]}
`}}}
	c := commit()
	c.Event, c.WhenEvent, c.Base = fsm.EventManual, fsm.EventPullRequest, "trunk"
	o := planWith(t, git, link.Work{Commit: c, Inputs: map[string]string{"target": "x"}})
	if o.Plan == nil || o.Plan.Jobs[0].Skip != "" || o.Plan.Jobs[0].Clone.Merge || o.Plan.Jobs[1].Skip == "" {
		t.Errorf("got %+v, want only the job check, without a merge", o)
	}
	if o := planWith(t, git, link.Work{Commit: c}); o.Cause != fsm.CauseConfig {
		t.Errorf("without the required input: got %+v", o)
	}
}

// mergedRemote is a fakeRemote whose head has the build's commit as a second parent if merged is true.
type mergedRemote struct {
	fakeRemote
	merged bool
}

func (*mergedRemote) History(context.Context, fsm.Commit) (*fsm.CommitHistory, error) {
	return &fsm.CommitHistory{}, nil
}

func (r *mergedRemote) IsAncestor(context.Context, fsm.Commit, string) (bool, error) {
	return r.merged, nil
}

// planAfterRun plans a build after a passed run, which starts as one of the build's own commit and protected ref.
func planAfterRun(t *testing.T, file string, merged bool, change func(*activity.Run)) fsm.Outcome {
	t.Helper()
	c := commit()
	run := &activity.Run{SHA: c.SHA, Ref: c.Ref, Protected: true, Conclusion: activity.Success}
	change(run)
	c.Event = activity.WorkflowRun
	c.Activity = &activity.Activity{Run: run}

	remote := &mergedRemote{merged: merged}
	remote.head = "merge"
	remote.fakeCheckout = &fakeCheckout{content: map[string]string{"narwhal.yaml": file}}

	work := link.Work{Kind: fsm.KindPlan, Name: fsm.PlanName, Commit: c, VerifyRef: true, StateVersion: fsm.StateVersion}
	return New(Config{Checkout: remote}, Job{Work: &work, Build: 1, Logf: t.Logf}).Run(t.Context(), func() error { return nil })
}

func TestMergeKeepsTheCommitOfARunOnItsRef(t *testing.T) {
	for name, c := range map[string]struct {
		merged bool
		change func(*activity.Run)
		want   fsm.Verification
	}{
		"merged":            {true, func(*activity.Run) {}, fsm.Verified},
		"removed":           {false, func(*activity.Run) {}, fsm.NotOnRef},
		"an unverified run": {true, func(r *activity.Run) { r.Protected = false }, fsm.NotOnRef},
		"another ref":       {true, func(r *activity.Run) { r.Ref = "refs/tags/v1" }, fsm.NotOnRef},
		"another commit":    {true, func(r *activity.Run) { r.SHA = "other" }, fsm.NotOnRef},
	} {
		if o := planAfterRun(t, "steps: [{command: make}]", c.merged, c.change); o.Verification.Result != c.want {
			t.Errorf("%s: the result is %s, want %s", name, o.Verification.Result, c.want)
		}
	}
}

func TestInvalidFileAfterARunHasAHistory(t *testing.T) {
	o := planAfterRun(t, "steps: [", true, func(r *activity.Run) { r.SHA = "earlier" })
	if o.Cause != fsm.CauseConfig || o.History == nil {
		t.Errorf("the outcome has the cause %q and the history %v", o.Cause, o.History)
	}
}
