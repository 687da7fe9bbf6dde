package sched

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

const (
	testStepDown     = time.Second
	testUnknownLease = 5 * time.Minute
)

// elect ends the leadership and starts one with another loss timeout. The new leader reads the state from a snapshot.
func (f *fixture) elect(lost time.Duration) {
	f.t.Helper()
	f.endLeadership()
	var snapshot bytes.Buffer
	if _, err := f.log.state.WriteTo(&snapshot); err != nil {
		f.t.Fatal(err)
	}
	var err error
	if f.log.state, err = fsm.Restore(&snapshot); err != nil {
		f.t.Fatal(err)
	}
	f.d = newDispatcher(f.log)
	f.d.cfg.Suspect, f.d.cfg.Lost, f.d.cfg.StepDown, f.d.cfg.UnknownLease = lost/2, lost, testStepDown, testUnknownLease
	var ctx context.Context
	ctx, f.resign = context.WithCancel(f.t.Context())
	f.leading.Go(func() {
		if err := f.d.Lead(ctx); err != nil {
			f.t.Error(err)
		}
	})
	synctest.Wait()
}

// dialWithTimeout connects node a, whose own loss timeout is lost. 0 stands for an earlier release.
func (f *fixture) dialWithTimeout(lost time.Duration, runs ...fsm.AttemptRef) *fakeNode {
	h := hello("a", 1, runs...)
	h.Lost, h.FenceGrace = lost, lost/10
	n := f.dial(h)
	synctest.Wait()
	return n
}

// deploy starts an exclusive job on the node.
func (f *fixture) deploy(n *fakeNode) fsm.AttemptRef {
	f.push("1")
	job := pipeline.Job{Name: "deploy", OnNodeLoss: pipeline.NodeLossFail}
	plan := n.waitAssignments(1)[0].Ref
	n.report(finishReport(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}}}))
	j := f.job("1.1")
	return j.Ref(j.Attempts[0])
}

// granted sends a heartbeat and returns the timeout in the response.
func (n *fakeNode) granted() time.Duration {
	n.beats++
	n.send(&link.Up{Beat: &link.Beat{Seq: n.beats}})
	for {
		if d := n.receive(); d.Beat == n.beats {
			return d.Lost
		}
	}
}

// wantLostAfter checks when the leader gives up on the deployment.
func (f *fixture) wantLostAfter(d time.Duration) {
	f.t.Helper()
	time.Sleep(d - time.Millisecond)
	if f.job("1.1").Status.Terminal() {
		f.t.Fatalf("the deployment was given up in less than %s", d)
	}
	time.Sleep(time.Millisecond)
	if !f.job("1.1").Status.Terminal() {
		f.t.Fatalf("the deployment was not given up after %s", d)
	}
}

func TestMixedLossTimeouts(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		version      uint
		leader, node time.Duration
		elected      []time.Duration // the timeouts of later leaders, which never hear from the node
		grant, wait  time.Duration
	}{
		"equal":                        {7, 15 * s, 15 * s, nil, 15 * s, 15 * s},
		"leader longer":                {7, 60 * s, 15 * s, nil, 60 * s, 60 * s},
		"node has longer grace":        {7, 10 * s, 60 * s, nil, 10 * s, 15 * s},
		"next leader shorter":          {7, 60 * s, 15 * s, []time.Duration{5 * s}, 60 * s, 60*s + testStepDown},
		"two next leaders shorter":     {7, 60 * s, 15 * s, []time.Duration{5 * s, 5 * s}, 60 * s, 60*s + testStepDown},
		"next leader longer":           {7, 5 * s, 5 * s, []time.Duration{60 * s}, 5 * s, 60 * s},
		"node of an earlier release":   {6, 5 * s, 0, nil, 0, testUnknownLease},
		"upgrade, leader longer":       {6, 60 * s, 15 * s, nil, 15 * s, 60 * s},
		"upgrade, next leader shorter": {6, 60 * s, 60 * s, []time.Duration{5 * s}, 60 * s, testUnknownLease},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				f.endLeadership()
				f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: c.version}})
				f.elect(c.leader)
				n := f.dialWithTimeout(c.node)
				f.deploy(n)
				if got := n.granted(); got != c.grant {
					t.Errorf("granted %s, want %s", got, c.grant)
				}
				for _, lost := range c.elected {
					f.elect(lost)
				}
				f.wantLostAfter(c.wait)
			})
		})
	}
}

// TestLeaseBoundFalls checks that a longer timeout is forgotten once the leases under it have expired.
func TestLeaseBoundFalls(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.endLeadership()
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
		f.elect(time.Minute)
		ref := f.deploy(f.dialWithTimeout(5 * time.Second))
		f.elect(5 * time.Second)
		n := f.dialWithTimeout(5*time.Second, ref)
		for range 60 {
			n.granted()
			time.Sleep(time.Second)
		}
		f.elect(5 * time.Second)
		f.wantLostAfter(5*time.Second + testStepDown)
	})
}

// TestGrantStaysWithinBound checks the leases of a leader that has not recorded a higher bound yet. If the node's
// grace period does not fit, the heartbeat gets no response, because a shorter lease would replace a valid one.
func TestGrantStaysWithinBound(t *testing.T) {
	const s = time.Second
	log, now := newFakeLog(), time.Now()
	log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		fsm.Command{SetLeaseBound: &fsm.SetLeaseBound{Bound: 15*s + testStepDown}})
	for name, c := range map[string]struct{ leader, node, grant time.Duration }{
		"leader longer":    {60 * s, 15 * s, 15 * s},
		"both longer":      {60 * s, 60 * s, 0},
		"node longer":      {15 * s, 140 * s, 0},
		"node much longer": {15 * s, 300 * s, 0},
	} {
		l := NewLeases(log.state, s, c.leader, now)
		l.inheritGrants(log.state, testStepDown, testUnknownLease, now)
		h := hello("a", 1)
		h.Lost, h.FenceGrace = c.node, c.node/10
		l.Hello(&h, now)
		term := newTerm(l, now)
		granted := func() time.Duration {
			if response, respond := term.beat("a", &link.Beat{Seq: 1}, now); respond {
				return response.Lost
			}
			return 0
		}
		if got := granted(); got != c.grant {
			t.Errorf("%s: granted %s, want %s", name, got, c.grant)
		}
		l.bound, _ = l.wantedBound(now)
		if got := granted(); got != c.leader {
			t.Errorf("%s: granted %s after the bound was recorded, want %s", name, got, c.leader)
		}
	}
}
