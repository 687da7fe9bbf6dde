package api

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// logCondition reports whether the log of attempt a of job j has one copy, and how many bytes it lacks. A job that was
// taken from an earlier build has a copy of that build's attempts, which is not updated.
func logCondition(s *fsm.State, j *fsm.Job, a fsm.Attempt) (oneCopy bool, missing int64) {
	if j.TakenFrom != nil {
		original, ok := s.Job(*j.TakenFrom)
		if !ok || a.N > len(original.Attempts) {
			return false, a.LogMissing + a.LogUnwritten
		}
		a = original.Attempts[a.N-1]
	}
	return a.LogOneCopy, a.LogMissing + a.LogUnwritten
}

// maxOneCopyJobs limits the jobs that oneCopyWarning names.
const maxOneCopyJobs = 5

// oneCopyWarning describes the finished attempts whose logs still wait for a second copy. It returns "" if there are
// none.
func oneCopyWarning(s *fsm.State) string {
	var jobs []string
	for b := range s.Builds(0) {
		for j := range s.Jobs(b.ID) {
			if j.TakenFrom == nil && awaitsLogCopy(s, j) {
				jobs = append(jobs, j.ID.String())
			}
		}
	}
	if len(jobs) == 0 {
		return ""
	}
	count := display.Count(len(jobs), "job")
	if len(jobs) > maxOneCopyJobs {
		jobs = append(jobs[:maxOneCopyJobs], "…")
	}
	return fmt.Sprintf("the log has one copy for %s (%s): no second node was reachable; it is copied when one is",
		count, strings.Join(jobs, ", "))
}

// awaitsLogCopy reports whether a log of j has one copy and can get another.
func awaitsLogCopy(s *fsm.State, j *fsm.Job) bool {
	for i := range j.Attempts {
		switch a := &j.Attempts[i]; {
		case !a.LogOneCopy:
		case a.Log == nil && !s.NodeRemoved(a.Node):
			return true
		case a.Log != nil && len(a.Log.Holders) == 1 && !s.NodeRemoved(a.Log.Holders[0]):
			return true
		}
	}
	return false
}
