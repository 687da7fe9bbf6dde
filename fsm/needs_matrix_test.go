package fsm

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// The dependent comes first, so the first combination is skipped before the other jobs are stored.
func TestDependentOfSkippedCombination(t *testing.T) {
	for second, want := range map[Status]Status{Passed: Queued, Failed: Canceled, Skipped: Skipped} {
		jobs := []pipeline.Job{
			{Name: "deploy", Needs: []string{"unit (1)", "unit (2)", "lint"}},
			{Name: "unit (1)", Of: "unit", Skip: "only at night"}, {Name: "unit (2)", Of: "unit"}, {Name: "lint"},
		}
		if second == Skipped {
			jobs[2].Skip = "only at night"
		}

		env := newGrantEnv(t)
		env.planPush("", "a", jobs...)
		env.run(JobID{Build: 1, Seq: 4}, Passed)
		if second != Skipped {
			env.wantJobs(1, Blocked, Skipped, Queued, Passed)
			env.run(JobID{Build: 1, Seq: 3}, second)
		}
		env.wantJobs(1, want, Skipped, second, Passed)
	}
}
