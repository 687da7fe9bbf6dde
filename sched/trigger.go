package sched

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// Triggers returns the queued trigger jobs that may start their builds, oldest first. They need no node, but they wait
// for a slot in their concurrency group like other jobs.
func Triggers(s *fsm.State) (jobs []*fsm.Job) {
	for j := range s.Queued() {
		if j.IsTrigger() {
			jobs = append(jobs, j)
		}
	}
	if len(jobs) == 0 {
		return nil
	}

	return slices.DeleteFunc(admittedTriggers(s), func(j *fsm.Job) bool { return replacementOf(s, j) != 0 })
}

// admittedTriggers returns the trigger jobs that wait neither for a group nor for an earlier build.
func admittedTriggers(s *fsm.State) []*fsm.Job {
	return slices.DeleteFunc(roundWithTriggers(s).queue.jobs, func(j *fsm.Job) bool { return !j.IsTrigger() })
}

// roundWithTriggers returns a round without nodes, whose queue includes the trigger jobs.
func roundWithTriggers(s *fsm.State) *round {
	r := &round{sel: newSelector(s), now: s.Now()}

	var groups groupSlots
	for j := range s.Queued() {
		if !inBackoff(j, r.now) && groups.admit(r.sel, j) {
			r.queue.add(j)
		}
	}

	r.queue.hasPlans = false // no trigger waits for the order of plans
	r.holdLaterPushes()
	return r
}

// triggerReason returns the reason for a trigger job that is starting its build or waiting for it.
func triggerReason(s *fsm.State, j *fsm.Job) fsm.Reason {
	repo := j.Spec.Trigger.Repo
	if j.AwaitsDownstream() {
		message := fmt.Sprintf("waiting for build %d of %s", j.Downstream, repo)
		if b, ok := s.Build(j.Downstream); ok && b.Outcome() == fsm.AwaitingApproval {
			message += ", which awaits approval"
		}
		return fsm.Reason{Code: fsm.ReasonDownstream, Message: message}
	}
	if earlier := roundWithTriggers(s).behind[j.ID]; earlier != 0 {
		return behindReason(earlier)
	}
	return fsm.Reason{Code: fsm.ReasonDownstream, Message: "starting a build of " + repo + ": waiting for its git server"}
}
