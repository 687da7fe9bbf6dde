package sched

// This file keeps a retry off the nodes that have failed its job. A broken node ends each attempt at once, so in a busy
// cluster it is the only one with room. It would otherwise use up the attempts of every queued job.

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// avoidFor limits how long a job waits for another node. The cause may have been elsewhere, such as a forge's outage.
const avoidFor = 10 * time.Minute

// nodeSpecific reports whether an attempt that ended with this cause may succeed on another node: the node was lost,
// or its disk, network or container engine failed.
func nodeSpecific(c fsm.Cause) bool {
	return c == fsm.CauseNodeLost || c == fsm.CauseCheckout || c == fsm.CauseImagePull || c == fsm.CauseEngine
}

// recentFailures returns the job's attempts that a node has failed within avoidFor, unless the node has restarted since.
// The latest comes first.
func (r *round) recentFailures(j *fsm.Job) (failures []*fsm.Attempt) {
	for i := range slices.Backward(j.Attempts) {
		a := &j.Attempts[i]
		if age := r.now.Sub(a.EndedAt); !nodeSpecific(a.Cause) || age >= avoidFor || age <= -maxClockSkew {
			continue
		}
		if n, ok := r.sel.state.Node(a.Node); ok && n.Incarnation == a.Incarnation {
			failures = append(failures, a)
		}
	}
	return failures
}

type retryKey struct {
	class   *jobClass
	avoided string // the IDs of the nodes
}

// classOf returns the class of a job in this round. It excludes the nodes of the job's recent failures, if another
// available node or a new machine could run the job when idle.
func (r *round) classOf(j *fsm.Job) *jobClass {
	class := r.sel.classOf(j)
	failures := r.recentFailures(j)
	if len(failures) == 0 {
		return class
	}
	narrowed := *class // shares the verdicts
	for _, a := range failures {
		narrowed.avoided = append(narrowed.avoided, a.Node)
	}
	key := retryKey{class, fmt.Sprint(narrowed.avoided)}
	if r.retries[key] == nil {
		r.retries[key] = class
		if r.fitsIdleNode(&narrowed) || class.fitsNewMachine() {
			r.retries[key] = &narrowed
		}
	}
	return r.retries[key]
}

// avoidanceEnd returns the time at which the first of the job's recent failures expires, or zero if it has none.
func (r *round) avoidanceEnd(j *fsm.Job) (end time.Time) {
	for _, a := range r.recentFailures(j) {
		end = earliest(end, a.EndedAt.Add(avoidFor))
	}
	return end
}

// avoidanceMessage returns the reason why a job avoids a node, or "".
func (r *round) avoidanceMessage(j *fsm.Job, n *fsm.Node) string {
	for _, a := range r.recentFailures(j) {
		if a.Node == n.ID && r.classOf(j).avoids(n) {
			return fmt.Sprintf("an attempt ended here with %s, so the job waits up to %s for another %s",
				a.Cause, a.EndedAt.Add(avoidFor).Sub(r.now).Round(time.Second), kindOf(n))
		}
	}
	return ""
}
