package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// tells is told of every report that a node makes: it stands by its word.
func (c *check) reports(m *member, p link.Report) {
	if p.Outcome == nil {
		return
	}
	if slices.ContainsFunc(c.running, func(r *container) bool { return r.ref == p.Ref }) {
		c.w.fail("%s tells that %s is %s %s, and it still runs there", m.id, p.Ref, p.Outcome.Status, p.Outcome.Cause)
	}
	if c.rejected[p.Ref] {
		return // nothing counts any more
	}
	if was, ok := c.reported[p.Ref]; ok && (was.Status != p.Outcome.Status || was.Cause != p.Outcome.Cause) {
		c.w.fail("%s tells that %s is %s %s, and told before that it is %s %s", m.id, p.Ref, p.Outcome.Status, p.Outcome.Cause, was.Status, was.Cause)
	}
	c.reported[p.Ref] = *p.Outcome
}

// renewed is told of every lease that a node takes, and when it asked for it. The next leader
// counts from its election: one that was deposed before must not give any, but for the time in
// which it can't know, or is away too shortly to notice.
func (c *check) renewed(s *stream, sentAt time.Duration) {
	l := c.w.raft.leader
	if late := sentAt - c.w.raft.elected; l != nil && l != s.leader && late > staleMax+time.Second {
		c.w.fail("%s renews the lease of %s, which asked %s after %s was elected", s.leader.id, s.node.id, late, l.id)
	}
}

// tick looks for containers that run on although a leader says otherwise.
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
			c.w.fail("attempt %s runs on %s, and should not for %s", r.ref, r.m.id, c.w.now-c.orphanedSince[r])
		}
	}
	if c.w.healed {
		c.w.setClocks()
	}
	c.w.after(time.Second, c.tick)
}

// heeds reports whether a node has an undisturbed stream to the leader.
func (c *check) healthyStream(m *member) bool {
	l := c.w.raft.leader
	if m.frozen || m.node == nil || m.node.stream == nil || l == nil || l.lead == nil {
		return false
	}
	s := m.node.stream
	return s.leader == l && c.w.connected(m, l) && s.session != nil && s.session.registered && !s.session.closed && l.voter.applied >= len(c.w.raft.log)
}

// planned is a job as its file has it, whatever the state makes of it.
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

// started is told of every container that starts.
func (c *check) started(ct *container) {
	c.w.logf("%s starts a container for %s", ct.m.id, ct.ref)
	if on, ok := c.startedOn[ct.ref]; ok {
		c.w.fail("attempt %s is started a second time, on %s; before on %s", ct.ref, ct.m.id, on)
	}
	c.startedOn[ct.ref], c.startedAt[ct.ref] = ct.m.id, c.w.now
	used := c.planned(ct.ref.Job).Resources.CPU
	for _, r := range c.running {
		if r.ref.Job == ct.ref.Job && c.exclusive(ct.ref.Job) {
			c.w.fail("job %s, on_node_loss: fail, runs on %s (%s) and %s (%s)", ct.ref.Job, r.m.id, r.ref, ct.m.id, ct.ref)
		}
		if r.m == ct.m && c.placed(r.ref) {
			used += c.planned(r.ref.Job).Resources.CPU
		}
	}
	if used > ct.m.capacity.CPU && c.placed(ct.ref) {
		c.w.fail("node %s has %d milli-CPU, what runs on it takes %d", ct.m.id, ct.m.capacity.CPU, used)
	}
	c.running = append(c.running, ct)
}

func (c *check) stopped(ct *container) {
	c.w.logf("%s: the container of %s ends", ct.m.id, ct.ref)
	c.running = slices.DeleteFunc(c.running, func(o *container) bool { return o == ct })
}

// placed reports whether an attempt is one that should run.
func (c *check) placed(ref fsm.AttemptRef) bool {
	j, ok := c.newest.Job(ref.Job)
	if !ok {
		return false
	}
	a, ok := j.Current()
	return ok && j.Ref(a) == ref && a.Status.Placed()
}

// notice is a drain with a deadline.
type drainDeadline struct {
	term       uint64        // of the leader that took it
	acceptedAt time.Duration // when
	until      time.Duration // when the node is to be empty, by what that leader's clock said then
}

// proposed is the most that a command takes to the log: a move may be on its way there when a
// drain is renewed.
const maxProposalDelay = 4 * time.Second

// drains is told of every command that was taken: under one leader a node has the time that
// it was given, whatever becomes of the clocks.
func (c *check) drains(before *fsm.State, cmd *fsm.Command) {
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
		n, ok := c.drainDeadlines[a.Node]
		if early := n.until - c.w.now; ok && n.term == c.w.raft.term && c.w.now-n.acceptedAt > maxProposalDelay && early > moveAfter/100 {
			c.w.fail("%s moves from %s, which had %s left", cmd.MoveAttempt.Ref, a.Node, early)
		}
	}
}
