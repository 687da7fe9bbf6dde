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
