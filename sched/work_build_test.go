package sched

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// Previous keeps the claim of an API request. On a protected ref, the state has replaced its Before.
func TestPreviousCommitIsNotARequestsClaim(t *testing.T) {
	for _, event := range []fsm.Event{fsm.EventPush, fsm.EventTag} {
		for unverified, want := range map[bool]string{true: "recorded", false: "reported"} {
			c := fsm.Commit{Event: event, Unverified: unverified, Previous: "reported", Before: "recorded"}
			if got := previousCommit(&c); got != want {
				t.Errorf("%s, unverified %v: got the %s commit, want the %s one", event, unverified, got, want)
			}
		}
	}
}

func TestPullRequestWithoutPreviousHeadInItsWebhook(t *testing.T) {
	r := newAppRepo(t)
	for _, tt := range []struct{ ref, action, sha, want string }{
		{"refs/pull/1/head", "opened", "a", ""},
		{"refs/pull/2/head", "synchronize", "b", ""},
		{"refs/pull/1/head", "synchronize", "c", "a"},
		{"refs/pull/1/head", "synchronize", "d", "c"},
	} {
		c := fsm.Commit{
			Repo: "acme/api", CloneURL: appRepoURL, Event: fsm.EventPullRequest, Ref: tt.ref, Action: tt.action, SHA: tt.sha,
		}
		id := r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build

		if got := Work(r.state, r.assign(fsm.JobID{Build: id})).Build.PreviousCommit; got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
