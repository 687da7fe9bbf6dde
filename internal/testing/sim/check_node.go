package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// reportCreated is called for each report that a node creates. A node must never contradict an earlier report.
func (c *check) reportCreated(m *member, report link.Report) {
	if report.Outcome == nil {
		return
	}
	if slices.ContainsFunc(c.running, func(r *container) bool { return r.ref == report.Ref }) {
		c.w.fail("%s reported %s as %s %s, but it is still running there", m.id, report.Ref, report.Outcome.Status, report.Outcome.Cause)
	}
	if c.rejected[report.Ref] {
		return // the attempt is stale, so its reports are ignored
	}
	if prev, ok := c.reported[report.Ref]; ok && (prev.Status != report.Outcome.Status || prev.Cause != report.Outcome.Cause) {
		c.w.fail("%s reported %s as %s %s, but earlier as %s %s", m.id, report.Ref, report.Outcome.Status, report.Outcome.Cause, prev.Status, prev.Cause)
	}
	c.reported[report.Ref] = *report.Outcome
}

// renewed is called for each lease renewal, with the time at which the node sent the heartbeat. The next leader
// measures leases from its election, so a deposed leader must not renew them. The exceptions are a leader that
// cannot know yet that it was deposed, and a pause too short to detect.
func (c *check) renewed(s *stream, sentAt time.Duration) {
	l := c.w.raft.leader
	if late := sentAt - c.w.raft.elected; l != nil && l != s.leader && late > staleMax+time.Second {
		c.w.fail("%s renewed the lease of %s for a heartbeat sent %s after %s was elected", s.leader.id, s.node.id, late, l.id)
	}
}

// tick looks for containers that keep running although they are no longer assigned.
func (c *check) tick() {
	for _, r := range c.running {
		if c.placed(r.ref) || !c.healthyStream(r.m) {
			delete(c.orphanedSince, r)
			continue
		}
		if c.orphanedSince[r] == 0 {
			c.orphanedSince[r] = c.w.now
		}
		if c.w.now-c.orphanedSince[r] > grace+4*time.Second {
			c.w.fail("attempt %s still runs on %s, %s after it should have been stopped", r.ref, r.m.id, c.w.now-c.orphanedSince[r])
		}
	}
	c.w.after(time.Second, c.tick)
}

// healthyStream reports whether a node has a working stream to an up-to-date leader.
func (c *check) healthyStream(m *member) bool {
	l := c.w.raft.leader
	if m.frozen || m.node == nil || m.node.stream == nil || l == nil || l.leaderTerm == nil {
		return false
	}
	s := m.node.stream
	return s.leader == l && c.w.connected(m, l) && s.session != nil && s.session.registered && !s.session.closed &&
		l.voter.applied >= len(c.w.raft.log)
}

// planned returns a job as the generated pipeline defines it, independently of the state.
func (c *check) planned(id fsm.JobID) *pipeline.Job {
	b, ok := c.newest.Build(id.Build)
	if !ok || id.Seq == 0 {
		return nil
	}
	return &c.w.planOf(b.Commit.SHA).Jobs[id.Seq-1]
}

func (c *check) exclusive(id fsm.JobID) bool {
	spec := c.planned(id)
	return spec != nil && spec.OnNodeLoss == pipeline.NodeLossFail
}

// started is called for each container that starts.
func (c *check) started(ct *container) {
	c.w.logf("%s starts a container for %s", ct.m.id, ct.ref)
	if node, ok := c.startedOn[ct.ref]; ok {
		c.w.fail("attempt %s started a second time on %s, after running on %s", ct.ref, ct.m.id, node)
	}
	c.startedOn[ct.ref], c.startedAt[ct.ref] = ct.m.id, c.w.now
	used := c.planned(ct.ref.Job).Resources.CPU
	for _, r := range c.running {
		if r.ref.Job == ct.ref.Job && c.exclusive(ct.ref.Job) {
			c.w.fail("job %s has on_node_loss: fail, but runs on both %s (%s) and %s (%s)", ct.ref.Job, r.m.id, r.ref, ct.m.id, ct.ref)
		}
		if r.m == ct.m && c.placed(r.ref) {
			used += c.planned(r.ref.Job).Resources.CPU
		}
	}
	if used > ct.m.capacity.CPU && c.placed(ct.ref) {
		c.w.fail("node %s has %d milli-CPU, but its jobs use %d", ct.m.id, ct.m.capacity.CPU, used)
	}
	c.running = append(c.running, ct)
}

func (c *check) stopped(ct *container) {
	c.w.logf("%s: the container of %s exits", ct.m.id, ct.ref)
	c.running = slices.DeleteFunc(c.running, func(o *container) bool { return o == ct })
}

// placed reports whether an attempt is current and placed, and so should be running.
func (c *check) placed(ref fsm.AttemptRef) bool {
	j, ok := c.newest.Job(ref.Job)
	if !ok {
		return false
	}
	a, ok := j.Current()
	return ok && j.Ref(a) == ref && a.Status.Placed()
}

// drainDeadline is a drain with a deadline.
type drainDeadline struct {
	term       uint64 // term of the leader that accepted it
	acceptedAt time.Duration
	until      time.Duration // the deadline, converted with that leader's clock at the time
}

// maxProposalDelay is the longest time that a command takes to be committed. A move can still be in flight when a
// drain is renewed.
const maxProposalDelay = 4 * time.Second

// checkDrainDeadline is called for each accepted command. Under a single leader, no attempt may be moved before its
// node's drain deadline, regardless of clock steps.
func (c *check) checkDrainDeadline(before *fsm.State, cmd *fsm.Command) {
	l := c.w.raft.leader
	switch {
	case cmd.DrainNode != nil:
		d := cmd.DrainNode
		delete(c.drainDeadlines, d.Node)
		if l != nil && !d.Until.IsZero() {
			c.drainDeadlines[d.Node] = drainDeadline{c.w.raft.term, c.w.now, c.w.now + d.Until.Sub(l.wall())}
		}
	case cmd.MoveAttempt != nil:
		j, _ := before.Job(cmd.MoveAttempt.Ref.Job)
		a, _ := j.Current()
		deadline, ok := c.drainDeadlines[a.Node]
		if early := deadline.until - c.w.now; ok && deadline.term == c.w.raft.term && c.w.now-deadline.acceptedAt > maxProposalDelay && early > moveAfter/100 {
			c.w.fail("%s was moved from %s with %s left until the deadline", cmd.MoveAttempt.Ref, a.Node, early)
		}
	}
}
