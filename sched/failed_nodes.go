package sched

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
)

// This file keeps a job's last try off the hosts that have failed it. A host that is broken but not yet paused ends each
// attempt at once, so in a busy cluster it is the only one with room. It also keeps jobs off the hosts on which they could not
// run their own programs.

// avoidFor limits how long a job avoids a host on which it had started, or which is of an earlier release. The host's
// health says nothing about such a failure.
const avoidFor = 10 * time.Minute

// nodeSpecific reports whether an attempt that ended with this cause may succeed on another node: the node was lost,
// or its disk, network or container engine failed.
func nodeSpecific(c fsm.Cause) bool {
	return c == fsm.CauseNodeLost || c == fsm.CauseCheckout || c == fsm.CauseImagePull || c == fsm.CauseEngine
}

// recentFailures returns the job's attempts whose hosts it avoids, unless they have restarted since. The latest comes first.
func (r *round) recentFailures(j *fsm.Job) (failures []*fsm.Attempt) {
	for i := range slices.Backward(j.Attempts) {
		a := &j.Attempts[i]
		if !r.avoidsHostOf(j, a) {
			continue
		}

		if n, ok := r.sel.state.Node(a.Node); ok && n.Incarnation == a.Incarnation {
			failures = append(failures, a)
		}
	}
	return failures
}

func (r *round) avoidsHostOf(j *fsm.Job, a *fsm.Attempt) bool {
	switch {
	case a.FailedStart == failedstart.Host:
		return false
	case a.FailedStart == failedstart.Unknown:
		return slices.ContainsFunc(j.Attempts, func(o fsm.Attempt) bool { return o.N != a.N && o.FailedStart == a.FailedStart })
	case a.FailedStart.Waits():
		return r.waiting[j.ID] || !j.WaitsUntil.IsZero() && !j.WaitsUntil.After(r.now)
	}

	age := r.now.Sub(a.EndedAt)
	return nodeSpecific(a.Cause) && age < avoidFor && age > -maxClockSkew
}

type retryKey struct {
	class   *jobClass
	avoided string // the IDs of the nodes
	waiting bool
}

// classOf returns the class of a job in this round. It excludes the nodes of the job's recent failures, if another
// available node or a new machine could run the job when idle.
func (r *round) classOf(j *fsm.Job) *jobClass {
	class := r.withoutNoExec(r.sel.classOf(j), j)
	failures := r.recentFailures(j)
	if len(failures) == 0 {
		return class
	}
	narrowed := *class // shares the verdicts
	narrowed.avoided = slices.Clone(class.avoided)
	for _, a := range failures {
		if !slices.Contains(narrowed.avoided, a.Node) {
			narrowed.avoided = append(narrowed.avoided, a.Node)
		}
	}
	key := retryKey{class, fmt.Sprint(narrowed.avoided), r.waiting[j.ID]}
	if r.retries[key] == nil {
		r.retries[key] = class
		if key.waiting || r.fitsIdleNode(&narrowed) || class.fitsNewMachine() {
			r.retries[key] = &narrowed
		}
	}
	return r.retries[key]
}

// noExecHosts returns the hosts whose data directory is mounted with noexec. It omits a pool's machines, because the pool
// would replace them with more of the same.
func noExecHosts(s *fsm.State, hosts []*candidate, fleet Fleet) (ids []fsm.NodeID) {
	for _, c := range hosts {
		if fleet[c.node.ID].noExec && !isRemovable(s, c.node) {
			ids = append(ids, c.node.ID)
		}
	}
	return ids
}

// withoutNoExec excludes the hosts of r.noExec from a job's class, if another available host could run the job when idle.
func (r *round) withoutNoExec(class *jobClass, j *fsm.Job) *jobClass {
	if len(r.noExec) == 0 || j.Kind == fsm.KindPlan {
		return class
	}

	key := retryKey{class: class}
	if r.retries[key] == nil {
		narrowed := *class // shares the verdicts
		narrowed.avoided = r.noExec

		r.retries[key] = class
		if r.fitsIdleNode(&narrowed) {
			r.retries[key] = &narrowed
		}
	}
	return r.retries[key]
}

// avoidanceEnd returns the time at which the first of the job's recent failures expires, or zero if it has none.
func (r *round) avoidanceEnd(j *fsm.Job) (end time.Time) {
	for _, a := range r.recentFailures(j) {
		if a.FailedStart == "" {
			end = earliest(end, a.EndedAt.Add(avoidFor))
		}
	}
	return end
}

// avoidanceMessage returns the reason why a job avoids a node, or "".
func (r *round) avoidanceMessage(j *fsm.Job, n *fsm.Node) string {
	if r.withoutNoExec(r.sel.classOf(j), j).avoids(n) {
		return "its data directory is mounted with noexec, so the job waits for another host; remove that option"
	}

	for _, a := range r.recentFailures(j) {
		switch {
		case a.Node != n.ID || !r.classOf(j).avoids(n):
		case a.FailedStart != "":
			return fmt.Sprintf("the job did not start here (%s), so it waits for another %s", a.Cause, kindOf(n))
		default:
			return fmt.Sprintf("an attempt ended here with %s, so the job waits up to %s for another %s",
				a.Cause, a.EndedAt.Add(avoidFor).Sub(r.now).Round(time.Second), kindOf(n))
		}
	}
	return ""
}
