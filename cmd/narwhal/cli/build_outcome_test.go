package cli

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func TestBuildOutcomeAndDuration(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	end := start.Add(time.Hour + time.Second)
	for want, b := range map[string]api.Build{
		"passed 1h0m1s":  {Status: fsm.Passed, EndedAt: end}, // from an older node
		"skipped 1h0m1s": {Status: fsm.Passed, Outcome: fsm.Skipped, Result: fsm.Skipped, EndedAt: end},
		"awaiting approval, failed so far 1s": {
			Status: fsm.Running, Outcome: fsm.AwaitingApproval, Result: fsm.Failed, Duration: time.Second,
		},
		"not deployed: needs a rollback 1h0m1s": {
			Status: fsm.Canceled, Cause: fsm.CauseRejected, Reason: "ship: not deployed: commit aa is older than bb", EndedAt: end,
		},
		"canceled, other jobs passed 1s": {
			Status: fsm.Canceled, Outcome: fsm.Canceled, Result: fsm.Passed, EndedAt: end, ApprovalWait: time.Hour,
		},
	} {
		b.StartedAt = start
		var out bytes.Buffer
		table := terminal.NewTable(terminal.Stream{Writer: &out})
		terminal.Row(table, buildOutcome(&b, b.Cause), buildDuration(&b))
		if err := table.Flush(); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strings.Fields(out.String()), " "); got != want {
			t.Errorf("row = %q, want %q", got, want)
		}
	}
}
