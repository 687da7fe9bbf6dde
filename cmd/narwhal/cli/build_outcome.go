package cli

import (
	"cmp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// buildOutcome returns a build's outcome with its cause, which may be empty, and with the result of its jobs if that
// says more.
func buildOutcome(b *api.Build, cause fsm.Cause) terminal.Cell {
	outcome := cmp.Or(b.Outcome, b.Status) // older nodes send only the status
	if b.AwaitingApproval {
		outcome = fsm.AwaitingApproval
	}
	text := statustext.WithNotRun(statustext.Of(outcome, cause, b.Reason), b.NotRunHere)
	if !b.Result.Terminal() || b.Result == outcome || b.Result == fsm.Skipped {
		return terminal.Marked(outcome, text)
	}
	if b.Result != fsm.Passed {
		outcome = b.Result
	}
	if b.Status.Terminal() {
		return terminal.Marked(outcome, text+", other jobs "+string(b.Result))
	}
	return terminal.Marked(outcome, text+", "+string(b.Result)+" so far")
}

// branchResult returns the status that a build gives its branch or its repository.
func branchResult(b *api.Build) fsm.Status { return cmp.Or(b.Result, b.Status) }

// buildDuration formats the time for which a build has run, without its waits for approval.
func buildDuration(b *api.Build) string {
	switch {
	case b.StartedAt.IsZero():
		return ""
	case b.Outcome == fsm.AwaitingApproval:
		return terminal.Took(b.StartedAt, b.StartedAt.Add(b.Duration))
	}
	return terminal.Took(b.StartedAt.Add(b.ApprovalWait), b.EndedAt)
}
