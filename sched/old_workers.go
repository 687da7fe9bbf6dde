package sched

// This file keeps a job from the workers of earlier releases that would check out the wrong commit for it, or none, or
// that cannot leave out its hosted actions or run its steps as the user runner.

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
)

// requiredVersion returns the state version that a worker must support to run a job, or 0 if any worker can.
func requiredVersion(s *fsm.State, j *fsm.Job) uint {
	if j.Spec == nil {
		return 0
	}

	var namesOwnRef bool
	if spec := j.Spec.StepRuntime(); spec != nil {
		if len(spec.MissingActions)+len(spec.SkippedActions) > 0 || spec.AsRunner {
			return stateversion.SafeDefaults
		}
		namesOwnRef = slices.ContainsFunc(spec.Checkouts, func(c jobspec.Checkout) bool { return c.OwnRef })
	}
	if !namesOwnRef && !j.Spec.Clone.Merge {
		return 0
	}

	b, _ := s.Build(j.ID.Build)
	if namesOwnRef && b.Commit.Bundle == "" || j.Spec.Clone.Merge && b.Merge.Published {
		return stateversion.SafeDefaults
	}
	return 0
}

// lacksVersion reports whether a Presence.StateVersion is too old.
func lacksVersion(supported, required uint) bool { return supported != 0 && supported < required }

// reportsReady reports whether a node asks the leader before it starts the steps of a job.
func reportsReady(s *fsm.State, j *fsm.Job, c *candidate) bool {
	return j.Kind == fsm.KindRun && j.Environment() != "" && min(s.Version(), c.version) >= stateversion.SafeDefaults
}

// suits reports whether a node could run the class's jobs if it had no other jobs.
func (class *jobClass) suits(c *candidate) bool {
	return !lacksVersion(c.version, class.version) && class.fitsIdle(c.index)
}

// reportOldWorkers sets OldWorkers in the new assignments of plan jobs, so that their builds do not wait for an upgrade.
// next may be nil.
func (t *term) reportOldWorkers(s *fsm.State, next *link.Wanted) {
	if next == nil {
		return
	}

	for _, a := range next.Attempts {
		if w := a.Work; w != nil && w.Kind == fsm.KindPlan && w.Commit.PullRequest != 0 && w.Workflow != nil {
			w.Workflow.OldWorkers = t.hasOldWorkers(s)
		}
	}
}

func (t *term) hasOldWorkers(s *fsm.State) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	for id, lease := range t.leases.nodes {
		if _, exists := s.Node(id); exists && id.IsWorker() && lacksVersion(lease.stateVersion, stateversion.SafeDefaults) {
			return true
		}
	}
	return false
}
