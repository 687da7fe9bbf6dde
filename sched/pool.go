package sched

// This file applies the rules for nodes to the machines that pools have yet to create.

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// Startable returns the queued jobs that wait only for a node, in the order of their placement, without plan jobs.
// allows reports whether a node may run one of them, regardless of its free resources. reserved holds the nodes of
// fleet that get no other job until a large one fits.
func Startable(s *fsm.State, fleet Fleet, now time.Time) (
	jobs []*fsm.Job, allows func(*fsm.Job, *fsm.Node) bool, reserved map[fsm.NodeID]*fsm.Job,
) {
	r := replayRound(newSelector(s), fleet, now)
	jobs = slices.DeleteFunc(placementOrder(s, r.queue.jobs), func(j *fsm.Job) bool { return j.Kind == fsm.KindPlan })
	allows = func(j *fsm.Job, n *fsm.Node) bool {
		class := r.classOf(j)
		return class.allowedOn(n) && !class.avoids(n)
	}
	return jobs, allows, r.reserved
}

// isRemovable reports whether n is a machine of a pool that can shrink.
func isRemovable(s *fsm.State, n *fsm.Node) bool {
	if n.Worker == nil {
		return false
	}
	token, ok := s.WorkerToken(n.Worker.Token)
	return ok && slices.ContainsFunc(s.Pools(), func(p *fsm.Pool) bool {
		if p.Spec.External {
			return p.Spec.Name == token.Name && p.Spec.Max > p.Spec.Min
		}
		return p.Spec.Name == token.Pool && len(p.Machines) > p.Spec.Min
	})
}

// Available returns the nodes that can be given jobs now. It returns link.ErrNotLeader on other nodes.
func (d *Dispatcher) Available() (map[fsm.NodeID]bool, error) {
	t, err := d.current()
	if err != nil {
		return nil, err
	}
	s, _ := d.cfg.States.Watch()
	t.mu.Lock()
	fleet := t.leases.Fleet(d.cfg.Now())
	t.mu.Unlock()
	available := make(map[fsm.NodeID]bool)
	for n := range s.Nodes() {
		if fleet[n.ID].available(s, n) {
			available[n.ID] = true
		}
	}
	return available, nil
}

// poolNodes returns the expected worker of each pool that gets new machines.
func poolNodes(s *fsm.State) (nodes []*fsm.Node) {
	for _, p := range s.Pools() {
		if n := p.Node(); n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// fitsNewMachine reports whether a working pool can provide another machine for the class's jobs.
func (class *jobClass) fitsNewMachine() bool {
	s := class.sel.state
	if s.UnconfirmedRestore() != "" {
		return false
	}

	return slices.ContainsFunc(s.Pools(), func(p *fsm.Pool) bool {
		if n := p.Node(); n == nil || p.Status.Error != "" || !class.fitsCapacityOf(n) {
			return false
		}
		c := s.CountMachines(p)
		return c.Busy+c.Idle < p.Spec.Max || p.Spec.Ephemeral
	})
}

// poolReasons returns the status of each pool whose machines could run a job. If there is no such pool, it returns the
// rule that excludes each one.
func poolReasons(class *jobClass, now time.Time, j *fsm.Job) (reasons []fsm.Reason) {
	s := class.sel.state
	if j.Kind != fsm.KindRun {
		return nil
	}
	var refusals []fsm.Reason
	for _, p := range s.Pools() {
		n := p.Node()
		if n == nil {
			continue
		}
		if r := nodeReason(class, Presence{}, n, j); r.Never {
			r.Message = fmt.Sprintf("pool %s: %s", p.Spec.Name, poolRefusal(r, n, j))
			refusals = append(refusals, r)
			continue
		}
		reasons = append(reasons, fsm.Reason{Code: fsm.ReasonPool, Message: poolWait(s, now, p)})
		if status := p.Status; status.Error != "" {
			reasons = append(reasons, fsm.Reason{Code: fsm.ReasonPool, Message: fmt.Sprintf(
				"pool %s failed %s ago: %s", p.Spec.Name, age(status.FailedAt, now), status.Error)})
		}
	}
	if len(reasons) == 0 {
		return refusals
	}
	return reasons
}

// poolRefusal returns the message of r, unless its advice applies only to nodes.
func poolRefusal(r fsm.Reason, n *fsm.Node, j *fsm.Job) string {
	switch {
	case r.Code == fsm.ReasonCapability && n.Allows(j):
		return "its machines have no private Docker engine for the job, which waits for a host that has one"
	case r.Code == fsm.ReasonCapability:
		return fmt.Sprintf("its key allow lacks %s", n.Allow.Missing(j.Spec))
	case r.Code == fsm.ReasonLabels && n.Matches(j.Spec.Labels):
		return "runs jobs without a container, so it accepts only jobs that select it with a label that no Docker node has"
	}
	return r.Message
}

func poolWait(s *fsm.State, now time.Time, p *fsm.Pool) string {
	c := s.CountMachines(p)
	text := "waiting for a machine of pool " + p.Spec.Name
	if c.Starting > 0 {
		text += fmt.Sprintf(", requested %s ago", age(c.OldestRequest, now))
	}
	total := c.Starting + c.Busy + c.Idle + c.Stopping
	switch {
	case s.UnconfirmedRestore() != "" && !p.Spec.External:
		return text + "; " + s.UnconfirmedRestore()
	case total >= p.Spec.Max && p.Status.Demand > c.Starting+c.Busy+c.Idle:
		text += "; the pool is at its maximum of " + display.Count(p.Spec.Max, "machine")
		if p.Status.CleanupError != "" { // its text is not for everyone who can see the job
			text += ", and cannot list or destroy its machines; see `narwhal pools`"
		}
	case p.Spec.External:
		return text + ", which another system scales"
	}
	return text
}

func age(t, now time.Time) time.Duration { return max(0, now.Sub(t)).Round(time.Second) }
