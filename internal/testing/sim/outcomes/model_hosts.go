package outcomes

// This file has the rules for a job whose host fails, from docs/deployments.md and docs/jobs.md.

import "slices"

var hostFailures = []string{exitLost, exitUnstarted, exitDrained, exitShortage}

func isHostFailure(exit string) bool { return slices.Contains(hostFailures, exit) }

// survives records a failure of the job's host, and reports whether the job gets another attempt.
func (j *job) survives(exit string) bool {
	deploys := j.def.Environment != ""
	mayRepeat := !deploys || j.def.RerunOnLoss || j.def.Retry == retryAny || exit == exitUnstarted
	isHeldFirst := j.survivor && j.needsConfirmation()

	switch {
	case j.def.FailOnLoss, !mayRepeat && !isHeldFirst:
		return false
	case exit == exitDrained:
		return true
	case exit == exitShortage && !deploys:
		j.ranShort = true
		return true
	}

	j.losses++
	j.tries += count(j.def.Retry == retryAny)
	return j.losses == 1 && (j.def.Retry != retryAny || j.tries == 1)
}

// survives is like job.survives. A workflow cannot ask for retries.
func (u *unit) survives(exit string) bool {
	switch {
	case u.def.Environment != "" && exit != exitUnstarted:
		return false
	case exit == exitDrained, exit == exitShortage:
		return true
	}

	first := !u.lost
	u.lost = true
	return first
}
