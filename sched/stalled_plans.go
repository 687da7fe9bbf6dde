package sched

import (
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// This file keeps a git server that hangs from delaying the builds of other repositories. If slow plan jobs hold all of a
// node's slots, each repository without a plan job there gets an extra slot.

const (
	planStallsAfter     = 5 * time.Second
	plansPerStalledNode = 4 * plansPerNode
)

// addExtraPlanSlots handles a node that has no free slot for plan jobs.
func (r *round) addExtraPlanSlots(c *candidate) {
	s := r.sel.state
	if s.Version() < stateversion.SafeDefaults {
		return
	}

	stalled := 0
	planning := make(map[string]bool)
	for j := range s.Placed(c.node.ID) {
		if j.Kind != fsm.KindPlan {
			continue
		}

		planning[j.Repo] = true
		if at := lastAttempt(j).AssignedAt.Add(planStallsAfter); at.After(r.now) {
			r.due = earliest(r.due, at)
		} else {
			stalled++
		}
	}

	if stalled >= plansPerNode {
		c.plans = plansPerStalledNode - plansOn(s, c.node.ID)
		c.planning = planning
	}
}
