package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// quiescent reports whether all work is done. Every run must reach this state after its last fault.
func (w *world) quiescent() bool {
	if w.clients.open > 0 || len(w.broker.queue) > 0 || w.remote.pending > 0 || w.check.newest.LiveBuilds() > 0 ||
		len(w.check.running) > 0 {
		return false
	}
	for _, m := range w.members {
		if m.dead {
			continue
		}
		if m.node == nil || len(m.disk.entries) > 0 || len(m.node.unacked) > 0 || m.voter != nil && m.voter.applied < len(w.raft.log) {
			return false
		}
	}
	return w.now > w.opt.Faults+5*time.Second && w.check.missedScheduleRun() == ""
}

// end checks the final state, or explains why the run never became quiescent.
func (c *check) end() {
	for _, d := range c.w.clients.deliveries {
		if b := c.buildOf(d); (d.accepted != 0 || d.confirmed) && (b == nil || !b.Status.Terminal()) {
			c.w.fail("commit %s was accepted, but %s", d.commit.SHA, c.describeBuild(b))
			return
		}
	}
	if v := c.newest.Version(); v != c.w.version {
		c.w.fail("at the end, the state version is %d, but all nodes support %d", v, c.w.version)
	}
	if missed := c.missedScheduleRun(); missed != "" {
		c.w.fail("at the end, %s", missed)
	}
	for b := range c.newest.Builds(0) {
		if !b.Status.Terminal() {
			c.w.fail("at the end, %s", c.describeBuild(b))
			return
		}
		c.checkBuildStatus(b)
		c.checkFailedStarts(b)
		if b.CanceledBy != "" && b.Status != fsm.Canceled && b.Status != fsm.Passed {
			c.w.fail("build %d was canceled, but is %s", b.ID, b.Status)
		}
	}
	c.w.remote.checkHead()
	for _, m := range c.w.members {
		c.endMember(m)
	}
	if c.w.clients.open > 0 {
		c.w.fail("at the end, %d requests have no response", c.w.clients.open)
	}
}

func (c *check) endMember(m *member) {
	if m.dead {
		if _, ok := c.newest.Node(m.id); ok && slices.Contains(c.w.departed, m.id) {
			c.w.fail("node %s has left, but is still in the state", m.id)
		}
		return
	}
	if n, ok := c.newest.Node(m.id); !ok || n.Reserved != (pipeline.Resources{}) || n.Placed != 0 || n.Capacity != m.capacity {
		c.w.fail("at the end, node %s is %+v", m.id, n)
		return
	}
	for _, r := range c.running {
		if r.m == m {
			c.w.fail("at the end, attempt %s still runs on %s (placed there: %v)", r.ref, m.id, c.placed(r.ref))
			return
		}
	}
	if len(m.disk.entries) > 0 {
		c.w.fail("at the end, %s still has attempt %s in its ledger", m.id, m.disk.entries[0].ref)
		return
	}
	if m.voter != nil {
		c.compare(m, m.voter.state, true)
	}
}

// buildOf returns the build that a delivery created, or nil. It matches by commit and ignores the key.
func (c *check) buildOf(d *delivery) *fsm.Build {
	for b := range c.newest.Builds(0) {
		if b.Commit.SHA == d.commit.SHA && b.RetryOf == d.retryOf && b.Commit.Event == d.commit.Event {
			return b
		}
	}
	return nil
}

// describeBuild describes a build and its open jobs, to show where it is stuck.
func (c *check) describeBuild(b *fsm.Build) string {
	if b == nil {
		return "it has no build"
	}
	out := fmt.Sprintf("build %d is %s", b.ID, b.Status)
	for j := range c.newest.Jobs(b.ID) {
		if j.Status.Terminal() {
			continue
		}
		out += fmt.Sprintf(", job %s is %s", j.ID, j.Status)
		if a, ok := j.Current(); ok {
			out += fmt.Sprintf(" (%s on %s, incarnation %d, %s)", j.Ref(a), a.Node, a.Incarnation, a.Status)
		}
	}
	return out
}

// trace writes an applied command to the trace.
func (c *check) trace(index uint64, cmd *fsm.Command, r fsm.Result) {
	if c.w.opt.Trace == nil {
		return
	}
	line := ""
	switch {
	case cmd.AddBuild != nil:
		line = fmt.Sprintf("add build %d", r.Build)
	case cmd.AssignJob != nil:
		line = fmt.Sprintf("assign %s#%d to %s", cmd.AssignJob.Job, cmd.AssignJob.N, cmd.AssignJob.Node)
	case cmd.StartAttempt != nil:
		line = "started " + cmd.StartAttempt.Ref.String()
	case cmd.FinishAttempt != nil:
		line = fmt.Sprintf("finished %s %s %s", cmd.FinishAttempt.Ref, cmd.FinishAttempt.Outcome.Status, cmd.FinishAttempt.Outcome.Cause)
	case cmd.LoseAttempt != nil:
		line = fmt.Sprintf("lost %s, never started: %v", cmd.LoseAttempt.Ref, cmd.LoseAttempt.NeverStarted)
	case cmd.CancelBuild != nil:
		line = fmt.Sprintf("cancel build %d", cmd.CancelBuild.Build)
	case cmd.UpsertNode != nil:
		line = fmt.Sprintf("node %s, incarnation %d", cmd.UpsertNode.Node.ID, cmd.UpsertNode.Node.Incarnation)
	case cmd.DecideJob != nil:
		line = fmt.Sprintf("decide %s: %v", cmd.DecideJob.Job, cmd.DecideJob.Approve)
	case cmd.ExpireAttempt != nil:
		line = "expired " + cmd.ExpireAttempt.Ref.String()
	case cmd.FireSchedule != nil:
		line = fmt.Sprintf("schedule of %s at %s: build %d", cmd.FireSchedule.Repo, cmd.FireSchedule.Due.Format(time.TimeOnly), r.Build)
	case cmd.RaiseVersion != nil:
		line = fmt.Sprintf("state version %d", cmd.RaiseVersion.Version)
	case cmd.DrainNode != nil:
		line = fmt.Sprintf("drain %s: %v", cmd.DrainNode.Node, cmd.DrainNode.Drain)
	}
	if r.Err != nil {
		line += ": " + r.Err.Error()
	}
	c.w.logf("  %d: %s", index, line)
}
