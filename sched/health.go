package sched

import (
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// failedStartsPause is how long a host that passes its probe stays paused for failed starts. Only a job can show whether
// it has recovered, and one more failed start pauses it again.
const failedStartsPause = 45 * time.Second

// healthChanges returns the commands that record the probes of the connected hosts. due is when the next pause ends.
func healthChanges(s *fsm.State, fleet Fleet, now time.Time) (commands []fsm.Command, due time.Time) {
	if s.Version() < stateversion.SafeDefaults {
		return nil, due
	}

	for n := range s.Nodes() {
		p := fleet[n.ID]
		if !p.Connected || p.Incarnation != n.Incarnation {
			continue
		}

		changed := (p.problem != "") != (n.Paused != nil && n.Paused.Probed)
		if !changed && n.Paused != nil && !n.Paused.Probed {
			changed = now.Sub(n.Paused.Since).Abs() >= failedStartsPause
			due = earliest(due, n.Paused.Since.Add(failedStartsPause))
		}

		if changed {
			set := &fsm.SetHealth{Node: n.ID, Incarnation: n.Incarnation, Problem: p.problem}
			commands = append(commands, fsm.Command{SetHealth: set})
		}
	}
	return commands, due
}

// pauseReason returns why a host is paused, or "". The state lacks a failed probe while older nodes remain.
func (p Presence) pauseReason(n *fsm.Node) string {
	if p.problem == "" && n.Paused != nil {
		return n.Paused.Reason
	}
	return p.problem
}
