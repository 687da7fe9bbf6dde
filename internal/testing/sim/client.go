package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// clients models the users and forges that push commits, cancel builds, drain nodes and read builds.
type clients struct {
	w          *world
	deliveries []*delivery
	open       int // requests without a response yet
	pushed     int
	plans      map[string]*pipeline.Pipeline // by SHA
	deciding   map[fsm.JobID]bool            // jobs with a pending approval or rejection
}

// delivery is a commit that a forge reports, possibly more than once.
type delivery struct {
	commit   fsm.Commit
	key      string
	retryOf  fsm.BuildID
	tries    int
	accepted fsm.BuildID // 0 until there is a response

	confirmed bool // the broker has confirmed it
}

func (c *clients) begin(w *world) {
	c.w, c.plans, c.deciding = w, make(map[string]*pipeline.Pipeline), make(map[fsm.JobID]bool)
	n := 6 + w.rng.IntN(12)
	if w.opt.Calm {
		n = 2
	}
	for range n {
		w.after(w.between(0, w.opt.Faults), c.push)
	}
	w.after(w.between(time.Second, 4*time.Second), c.decideHeld)
}

// push creates a commit and reports it to the cluster.
func (c *clients) push() {
	if c.w.healed {
		return
	}
	c.pushed++
	d := &delivery{commit: fsm.Commit{
		Repo: fmt.Sprintf("acme/r%d", c.w.rng.IntN(3)), SHA: fmt.Sprintf("%040x", c.pushed), Ref: "refs/heads/main", Event: fsm.EventPush,
		CloneURL: "https://git.example/acme",
	}}
	d.key = d.commit.Key()
	c.w.remote.otherHeads[d.commit.Repo] = d.commit.SHA
	if !c.w.opt.Calm && c.w.chance(0.3) {
		c.w.broker.publish(d)
		return
	}
	c.deliver(d)
}

// request proposes a command through the presumed leader, and retries until Apply has returned a result.
func (c *clients) request(command func() fsm.Command, done func(fsm.Result)) {
	c.open++
	c.try(command, func(r fsm.Result) { c.open--; done(r) })
}

func (c *clients) try(command func() fsm.Command, done func(fsm.Result)) {
	w, finished := c.w, false
	retry := func() {
		if !finished {
			finished = true
			w.after(w.between(50*time.Millisecond, 400*time.Millisecond), func() { c.try(command, done) })
		}
	}
	m := w.members[w.rng.IntN(len(w.members))]
	if l := m.presumedLeader(); l != nil {
		m = l
	}
	if !m.up {
		retry()
		return
	}
	w.after(3*time.Second, retry) // the connection broke or timed out
	m.propose([]fsm.Command{command()}, func(results []fsm.Result, err error) {
		switch {
		case err != nil:
			retry()
		case !finished:
			finished = true
			done(results[0])
		}
	})
}

func (c *clients) deliver(d *delivery) {
	w := c.w
	c.deliveries = append(c.deliveries, d)
	if w.opt.Bugs.AckBuildEarly {
		c.deliverOnce(d)
		return
	}
	c.request(func() fsm.Command {
		d.tries++
		add := &fsm.AddBuild{Key: d.key, Commit: d.commit, RetryOf: d.retryOf}
		if w.opt.Bugs.NewKeyOnRetry && d.tries > 1 {
			add.Key = fmt.Sprintf("%s-%d", d.key, d.tries)
		}
		return fsm.Command{AddBuild: add}
	}, func(r fsm.Result) { c.accepted(d, r) })
}

func (c *clients) deliverOnce(d *delivery) {
	if l := c.w.raft.leader; l != nil {
		d.accepted = 1
		l.propose([]fsm.Command{{AddBuild: &fsm.AddBuild{Key: d.key, Commit: d.commit}}}, func([]fsm.Result, error) {})
		return
	}
	c.w.after(200*time.Millisecond, func() { c.deliverOnce(d) })
}

func (c *clients) accepted(d *delivery, r fsm.Result) {
	w := c.w
	switch {
	case r.Err != nil:
		w.fail("commit %s was rejected: %v", d.commit.SHA, r.Err)
		return
	case d.accepted != 0 && d.accepted != r.Build:
		w.fail("commit %s was accepted as build %d, its redelivery as build %d", d.commit.SHA, d.accepted, r.Build)
		return
	}
	first := d.accepted == 0
	d.accepted = r.Build
	w.logf("commit %s is accepted as build %d (known: %v)", d.commit.SHA[36:], r.Build, r.Known)
	if !first || w.healed {
		return
	}
	w.result.Builds++
	if w.chance(0.25) {
		w.after(w.between(0, 8*time.Second), func() { c.deliver(d) })
	}
	if w.chance(0.2) {
		w.after(w.between(0, 10*time.Second), func() { c.cancel(r.Build) })
	}
	if w.chance(0.1) {
		retry := &delivery{commit: d.commit, key: d.key + "-retry", retryOf: r.Build}
		w.after(w.between(0, 10*time.Second), func() { c.deliver(retry) })
	}
	if w.chance(0.6) {
		w.after(w.between(0, 2*time.Second), func() { c.readBack(d) })
	}
}

func (c *clients) cancel(id fsm.BuildID) {
	c.request(func() fsm.Command { return fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id, By: "somebody"}} },
		func(r fsm.Result) {
			if r.Err != nil && !errors.Is(r.Err, fsm.ErrEnded) {
				c.w.fail("cancellation of build %d was rejected: %v", id, r.Err)
			}
			c.w.logf("build %d is canceled: %v", id, r.Err)
		})
}

// readBack does a consistent read from the leader, which must know every accepted build. A new leader responds only
// after it has applied all earlier entries.
func (c *clients) readBack(d *delivery) {
	l := c.w.raft.leader
	if l == nil || !c.w.quorum(l) {
		return
	}
	if l.leaderTerm == nil && !c.w.opt.Bugs.ReadBeforeBarrier {
		c.w.after(c.w.between(time.Millisecond, 10*time.Millisecond), func() { c.readBack(d) })
		return
	}
	if _, ok := l.voter.state.Build(d.accepted); !ok {
		c.w.fail("leader %s does not know build %d, which was accepted", l.id, d.accepted)
	}
}

func (c *clients) readBackAll() {
	for _, d := range c.deliveries {
		if d.accepted != 0 {
			c.readBack(d)
		}
	}
}

// moveAfter is the deadline of a drain.
const moveAfter = 10 * time.Second

func (c *clients) drain(id fsm.NodeID, drain bool) {
	c.request(func() fsm.Command {
		d := &fsm.DrainNode{Node: id, Drain: drain && !c.w.healed, By: "somebody"}
		if d.Drain && c.w.opt.Seed%2 == 0 { // on every second seed, to cover drains with and without a deadline
			d.Until = startTime().Add(c.w.now + moveAfter)
			if l := c.w.raft.leader; l != nil {
				d.Until = l.wall().Add(moveAfter)
			}
		}
		return fsm.Command{DrainNode: d}
	},
		func(r fsm.Result) { c.w.logf("%s is drained: %v %v", id, drain, r.Err) })
}

// planOf returns the pipeline of a commit. It is the same for every caller.
func (w *world) planOf(sha string) *pipeline.Pipeline {
	if p := w.clients.plans[sha]; p != nil {
		return p
	}
	n, err := strconv.ParseUint(sha, 16, 64)
	if err != nil {
		w.fail("commit %s was not created by push: %v", sha, err)
	}
	rng := rand.New(rand.NewPCG(w.opt.Seed, n+7))
	p := &pipeline.Pipeline{Name: "ci"}
	for i := range 1 + rng.IntN(4) {
		j := pipeline.Job{
			Name: string(rune('a' + i)), Image: "debian", Timeout: time.Hour, OnNodeLoss: pipeline.NodeLossRerun,
			Resources: pipeline.Resources{CPU: 250 + 250*rng.Int64N(8), Memory: 1 << 28},
			Steps:     []pipeline.Step{{Name: "s", Command: []string{"make"}}},
		}
		if rng.IntN(3) == 0 {
			j.OnNodeLoss = pipeline.NodeLossFail
		}
		for k := range i {
			if rng.IntN(3) == 0 {
				j.Needs = append(j.Needs, string(rune('a'+k)))
			}
		}
		randomizeJob(rng, &j)
		p.Jobs = append(p.Jobs, j)
	}
	randomizePipeline(rng, p)
	w.clients.plans[sha] = p
	return p
}

func (w *world) planOutcome(c fsm.Commit) fsm.Outcome {
	switch n := w.rng.IntN(100); {
	case n < 4:
		return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: "narwhal.yml:1:1: no steps"}
	case n < 8:
		return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseCheckout, Message: "no such host"}
	}
	return fsm.Outcome{Status: fsm.Passed, Plan: w.planOf(c.SHA)}
}

func (w *world) jobOutcome() fsm.Outcome {
	switch n := w.rng.IntN(100); {
	case n < 12:
		return fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 1}
	case n < 16:
		return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseOOM}
	}
	return fsm.Outcome{Status: fsm.Passed}
}
