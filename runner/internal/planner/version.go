package planner

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// checkPlanSupport rejects a plan that needs a newer state version than the cluster has during a rolling upgrade. An
// older leader would ignore the new fields.
func checkPlanSupport(w *link.Work, p *pipeline.Pipeline) error {
	return fsm.CheckPlanVersion(p, clusterVersion(w))
}

// downgradePlan removes the optional fields that are newer than the cluster's state version. An older leader cannot
// remove them from a packed plan, and would stop at them.
func downgradePlan(w *link.Work, p *pipeline.Pipeline) pipeline.Pipeline {
	c := fsm.Command{FinishAttempt: &fsm.FinishAttempt{Outcome: fsm.Outcome{Plan: p}}}
	return *fsm.Downgrade(c, clusterVersion(w)).FinishAttempt.Outcome.Plan
}

// clusterVersion returns the state version of the leader that sent a plan job. Older leaders do not report it.
func clusterVersion(w *link.Work) uint {
	version := uint(stateversion.Repos)
	if w.Environments {
		version = stateversion.Trust
	}
	return max(version, w.StateVersion)
}
