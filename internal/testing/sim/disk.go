package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/runner"
)

// disk holds a node's state outside its process: the ledger, and the containers. Containers survive a restart of the
// process, but not of the host.
type disk struct {
	entries    []*entry
	closed     []tombstone
	containers []*container
	lease      time.Time // when supervisors stop exclusive jobs, on the host's clock

	lag      time.Duration // extra latency of each write
	unsynced []*entry      // closed entries that become durable with the next write
}

type entry struct {
	ref     fsm.AttemptRef
	work    link.Work
	started bool // its steps may have run
	outcome *fsm.Outcome
}

// container is a job running on a host.
type container struct {
	m       *member
	ref     fsm.AttemptRef
	exited  bool
	outcome fsm.Outcome
}

func newDisk() disk { return disk{} }

func (d *disk) find(ref fsm.AttemptRef) *entry {
	for _, e := range d.entries {
		if e.ref == ref {
			return e
		}
	}
	return nil
}

func (d *disk) begin(ref fsm.AttemptRef) {
	if e := d.find(ref); e != nil {
		e.started = true
	}
}

func (d *disk) end(ref fsm.AttemptRef, o fsm.Outcome) {
	if e := d.find(ref); e != nil {
		e.outcome = &o
	}
}

func (d *disk) close(ref fsm.AttemptRef, s runner.State) {
	if e := d.find(ref); e != nil {
		d.unsynced = append(d.unsynced, e)
	}
	d.entries = slices.DeleteFunc(d.entries, func(e *entry) bool { return e.ref == ref })
	d.closed = append(d.closed, tombstone{ref, s})
}

// write calls run once a write to the member's disk is durable. Without a fault, that takes up to maxLatency.
func (m *member) write(maxLatency time.Duration, run func()) {
	m.after(m.disk.lag+m.w.between(200*time.Microsecond, maxLatency), run)
}

// synced is called for each write, which also makes the unsynced changes durable.
func (d *disk) synced() { d.unsynced = nil }

// loseUnsynced reverts the changes that are not durable yet.
func (d *disk) loseUnsynced() {
	for _, e := range d.unsynced {
		d.entries = append(d.entries, e)
		d.closed = slices.DeleteFunc(d.closed, func(t tombstone) bool { return t.ref == e.ref })
	}
	d.unsynced = nil
}

func (d *disk) container(ref fsm.AttemptRef) *container {
	for _, c := range d.containers {
		if c.ref == ref {
			return c
		}
	}
	return nil
}

func (d *disk) remove(c *container) {
	if c != nil {
		if !c.exited {
			c.exited = true
			c.m.w.check.stopped(c)
		}
		d.containers = slices.DeleteFunc(d.containers, func(o *container) bool { return o == c })
	}
}

// powerOff ends all containers of the host without an outcome. Every attempt must then be assumed to have started,
// because its start record may have been lost. If plantedBug is true, every attempt is wrongly marked as not started.
func (d *disk) powerOff(plantedBug bool) {
	for _, e := range d.entries {
		e.started = !plantedBug
	}
	for _, c := range slices.Clone(d.containers) {
		d.remove(c)
	}
}

// watchLease models the supervisor of a job that must not run twice. It stops the job when the lease expires, even
// if the node's process is down.
func (c *container) watchLease() {
	m := c.m
	if c.exited || m.w.opt.Bugs.NoSelfFence || m.w.opt.Bugs.FenceByProcess {
		return
	}
	if left := m.disk.lease.Sub(m.fenceClock()); left > 0 {
		m.w.after(time.Duration(float64(min(left, lease))/m.clockRate)+time.Microsecond, c.watchLease)
		return
	}
	m.w.result.Fenced++
	m.w.check.fenced[c.ref] = true
	m.w.logf("the supervisor of %s on %s fences it", c.ref, m.id)
	lostOutcome := fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Message: "fenced"}
	m.w.after(m.w.between(0, fenceGrace), func() { c.exit(lostOutcome) })
}

// exit ends the container. Its outcome is kept until the node's process reads it.
func (c *container) exit(o fsm.Outcome) {
	if c.exited {
		return
	}
	c.exited, c.outcome = true, o
	c.m.w.check.stopped(c)
	if c.m.node != nil {
		c.m.node.exited(c)
	}
}
