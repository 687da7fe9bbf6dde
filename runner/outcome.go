package runner

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	// maxOutcome limits the encoded size of an outcome to well below the 256 KiB of a Raft log entry. The leader
	// could not commit a larger outcome, and the node would resend it forever.
	maxOutcome = 216 << 10
	// maxMessage is large enough to list all errors in a pipeline file.
	maxMessage  = 16 << 10
	maxStepName = 256
)

// truncateOutcome shrinks an outcome to fit in a Raft log entry. It omits the least important data first: test
// durations and covered lines, then test output, then test names, then steps. The message lists the omitted data.
func truncateOutcome(o fsm.Outcome) fsm.Outcome {
	o.Message = display.Truncate(o.Message, maxMessage)
	o.Steps = slices.Clone(o.Steps)
	for i := range o.Steps {
		o.Steps[i].Name = display.Truncate(o.Steps[i].Name, maxStepName)
		o.Steps[i].Title = display.Truncate(o.Steps[i].Title, maxStepName)
	}
	if outcomeSize(o) <= maxOutcome {
		return o
	}
	if o.Coverage != nil {
		o.Coverage = new(*o.Coverage)
		o.Coverage.Lines = nil
	}
	if o.Durations = nil; o.Tests != nil && outcomeSize(o) > maxOutcome {
		o.Tests = withoutTestOutput(*o.Tests)
		omitted := "test messages"
		if outcomeSize(o) > maxOutcome {
			omitted = "test names"
			o.Tests = o.Tests.CountsOnly(omitted + " were omitted")
		}
		o.Message = appendMessage(o.Message, omitted+" were omitted because the result is too large to store")
	}
	return truncateSteps(o)
}

// truncateSteps omits steps until the outcome fits: passed and skipped steps first, then the others, each from last
// to first.
func truncateSteps(o fsm.Outcome) fsm.Outcome {
	all := o.Steps
	excess := outcomeSize(o) - maxOutcome
	if excess <= 0 || len(all) == 0 {
		return o
	}
	excess += 256 // space for the added message
	emptySize := outcomeSize(fsm.Outcome{})
	omitted := make(map[int]bool)
	for _, passedOrSkipped := range []bool{true, false} {
		for i := len(all) - 1; i >= 0 && excess > 0; i-- {
			if (all[i].Status == fsm.Passed || all[i].Status == fsm.Skipped) == passedOrSkipped {
				omitted[i] = true
				excess -= outcomeSize(fsm.Outcome{Steps: all[i : i+1]}) - emptySize
			}
		}
	}
	o.Steps = nil
	for i := range all {
		if !omitted[i] {
			o.Steps = append(o.Steps, all[i])
		}
	}
	o.Message = appendMessage(o.Message, fmt.Sprintf("%d of %d steps were omitted because the result is too large to store", len(omitted), len(all)))
	return o
}

// outcomeSize returns the encoded size of an outcome in the Raft log, in bytes.
func outcomeSize(o fsm.Outcome) int {
	data, err := fsm.EncodeCommand(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Outcome: o}})
	if err != nil { // the ledger will report the same error
		return 0
	}
	return len(data)
}

func withoutTestOutput(r fsm.TestReport) *fsm.TestReport {
	for _, list := range []*[]fsm.TestCase{&r.Failures, &r.Slowest, &r.Flaky} {
		*list = slices.Clone(*list)
		for i := range *list {
			(*list)[i].Text = ""
		}
	}
	return &r
}

func appendMessage(message, more string) string {
	if message == "" {
		return more
	}
	return message + "; " + more
}
