package sched

// This file keeps the clean-up of a closed pull request from waiting for a job that no node can run.

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// closingGrace is how long a clean-up waits for such a job. A worker may be starting for it.
const closingGrace = 5 * time.Minute

// cancelBeforeClosing returns the commands that cancel those jobs, and the time at which the next one is due.
func cancelBeforeClosing(s *fsm.State, now time.Time) (commands []fsm.Command, due time.Time) {
	for plan := range s.Queued() {
		if len(plan.After) == 0 {
			continue
		}
		if b, _ := s.Build(plan.ID.Build); b.Commit.Action != activity.Closed {
			continue
		}

		for _, j := range unschedulableJobs(s, plan.After) {
			at := slices.MaxFunc([]time.Time{plan.QueuedAt, j.QueuedAt}, time.Time.Compare).Add(closingGrace)
			if at.After(now) {
				due = earliest(due, at)
				continue
			}

			cancel := &fsm.CancelJob{Job: j.ID, By: fmt.Sprintf("build %d", plan.ID.Build)}
			commands = append(commands, fsm.Command{CancelJob: cancel})
		}
	}
	return commands, due
}

// unschedulableJobs returns the queued jobs of some builds that no node or pool could run even when idle.
func unschedulableJobs(s *fsm.State, builds []fsm.BuildID) (jobs []*fsm.Job) {
	sel := newSelector(s)
	for _, id := range builds {
		for j := range s.Jobs(id) {
			if j.Status == fsm.Queued && j.Kind == fsm.KindRun && !sel.fitsSomeNode(j) {
				jobs = append(jobs, j)
			}
		}
	}
	return jobs
}
