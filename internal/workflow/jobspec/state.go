package jobspec

import (
	"iter"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// States is a set of the states that a job's status functions can tell apart. A single state is a set with one member.
type States uint8

// The states. They describe all jobs that a job depends on, directly or not.
const (
	Succeeded States = 1 << iota // all succeeded
	Failed                       // at least one failed
	Skipped                      // none failed, but at least one was skipped
	// Canceled and CanceledAndFailed replace the others once one of those jobs, or the workflow's run, is canceled.
	Canceled
	CanceledAndFailed

	AllStates = Succeeded | Failed | Skipped | Canceled | CanceledAndFailed
)

// Statuses yields each state of the set, with the results of the status functions in it.
func (s States) Statuses() iter.Seq2[States, expr.Status] {
	return func(yield func(States, expr.Status) bool) {
		for state := Succeeded; state <= CanceledAndFailed; state <<= 1 {
			status := expr.Status{
				Success:   state == Succeeded,
				Failure:   state == Failed || state == CanceledAndFailed,
				Cancelled: state == Canceled || state == CanceledAndFailed,
			}
			if s&state != 0 && !yield(state, status) {
				return
			}
		}
	}
}
