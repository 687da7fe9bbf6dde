package statustext

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestOf(t *testing.T) {
	const name = "test (postgres-17)"
	for _, test := range []struct {
		status       fsm.Status
		cause        fsm.Cause
		reason, want string
		hasDetail    bool
	}{
		{fsm.Passed, "", "", "passed", false},
		{fsm.AwaitingApproval, "", "", "awaiting approval", false},
		{fsm.Failed, fsm.CauseFailure, "exit code 1", "failed", true},
		{fsm.Failed, fsm.CauseTimeout, "", "timed out", false},
		{fsm.Failed, fsm.CauseOOM, "", "failed: out of memory", false},
		{fsm.Errored, fsm.CauseNodeLost, "", "errored: node lost", false},
		{fsm.Errored, fsm.CauseConfig, "read secrets from Vault: 503", "errored: cannot read from Vault", true},
		{fsm.Errored, "a_later_cause", "", "errored", false},
		{fsm.Canceled, fsm.CauseCanceled, "canceled by otter", "canceled", true},
		{fsm.Canceled, fsm.CauseSkipped, "", "skipped", false},
		{fsm.Canceled, fsm.CauseReplaced, "main has moved from a to b", "planned again for another commit", true},
		{fsm.Canceled, fsm.CauseRejected, "rejected by otter", "not approved", true},
		{fsm.Failed, fsm.CauseRejected, "", "failed: not approved", false},
		{fsm.Canceled, fsm.CauseNeeds, "dependency " + name + " did not pass (failed)", "not run: " + name + " failed", false},
		{fsm.Canceled, fsm.CauseNeeds, "it needs a, which did not pass (errored)", "not run: a errored", false},
		{fsm.Canceled, fsm.CauseNeeds, "dependency a did not pass (canceled)", "not run: a did not pass", false},
		{fsm.Canceled, fsm.CauseFailFast, "canceled by fail_fast, because a failed", "canceled: a failed", false},
		// A build's reason starts with the name of its job.
		{fsm.Canceled, fsm.CauseNeeds, "b: dependency a did not pass (canceled)", "canceled: a dependency did not pass", true},
		{fsm.Canceled, fsm.CauseRejected, "not deployed: commit aa is older than bb", "not deployed: needs a rollback", true},
		{fsm.Canceled, fsm.CauseRejected, "b: stopped: commit aa is older than bb", "stopped: a newer commit was deployed", true},
		{fsm.Errored, fsm.CauseConfig, "narwhal.yml:1:1: unknown key", "errored: invalid configuration", true},
		{fsm.Errored, fsm.CauseConfig, "b: the artifacts of job a expired at noon", "errored: artifacts expired", true},
		{fsm.Errored, fsm.CauseConfig, "the job passed, but its artifacts could not be saved: too large",
			"errored: artifacts not saved", true},
		// A job cannot choose its status with its message.
		{fsm.Failed, fsm.CauseFailure, "dependency a did not pass (failed)", "failed", true},
	} {
		if got := Of(test.status, test.cause, test.reason); got != test.want {
			t.Errorf("Of(%q, %q, %q) = %q, want %q", test.status, test.cause, test.reason, got, test.want)
		}
		if got := Detail(test.cause, test.reason); (got != "") != test.hasDetail {
			t.Errorf("Detail(%q, %q) = %q", test.cause, test.reason, got)
		}
	}
}

func TestWithReason(t *testing.T) {
	for reason, want := range map[string]string{"": "errored: image pull failed", "no such tag": "errored: no such tag"} {
		if got := WithReason(fsm.Errored, fsm.CauseImagePull, reason); got != want {
			t.Errorf("WithReason with %q = %q, want %q", reason, got, want)
		}
	}
}

func TestReason(t *testing.T) {
	for stored, want := range map[string]string{
		"dependency a (1) did not pass (failed)":      "dependency a (1) failed",
		"b: dependency a did not pass (canceled)":     "b: dependency a did not pass",
		"b: it needs a, which did not pass (errored)": "b: dependency a errored",
		"exit code 1": "exit code 1",
	} {
		if got := Reason(stored); got != want {
			t.Errorf("Reason(%q) = %q, want %q", stored, got, want)
		}
	}
}
