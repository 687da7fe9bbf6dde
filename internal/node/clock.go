package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/clock"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/peer"
)

const (
	clockCheckInterval   = 2 * time.Second // also between comparisons that fail or disagree
	clockCompareInterval = 30 * time.Second
	// clockStep is the smallest change of the leader's time that it records without another command.
	clockStep = 2 * time.Minute
)

// clockCall returns the uncorrected time of a node's host.
var clockCall = peer.Call[peer.None, time.Time]{Path: "/node/v1/clock", Timeout: time.Second, Limit: 1 << 10}

func serveClock(context.Context, peer.None) (time.Time, error) { return time.Now().UTC(), nil }

// watchClock compares this host's clock with those of the voters, until ctx is done.
func (n *node) watchClock(ctx context.Context) error {
	var compared []clockSource
	var comparedAt time.Time
	var reported bool

	for backoff.Sleep(ctx, clockCheckInterval) {
		sources := n.clockSources()
		isDue := time.Since(comparedAt) >= clockCompareInterval || !slices.Equal(sources, compared)
		differs := func(s clockSource) bool { return n.clock.Differs(s.id) }
		disagrees := n.clockFault(n.peers.Self()) != "" || n.cluster.HasLog() && slices.ContainsFunc(sources, differs)
		if (isDue || disagrees) && n.compareClocks(ctx, sources) {
			compared = sources
			comparedAt = time.Now()
		}

		fault := n.clockFault(n.peers.Self())
		if fault != "" && !reported {
			n.log.Warn("this node uses the time of the voters; enable time synchronization on its host", "reason", fault)
		}
		reported = fault != ""
	}
	return nil
}

// clockSource is a node whose clock counts for the majority.
type clockSource struct {
	id          string
	incarnation uint64
	responds    bool
}

// clockSources returns the voters. A node without the Raft log knows only which members have one.
func (n *node) clockSources() (sources []clockSource) {
	servers := n.cluster.Stats().Servers
	for _, s := range servers {
		if s.Voter {
			sources = append(sources, clockSource{id: s.ID})
		}
	}

	for _, m := range n.cluster.Members() {
		source := clockSource{m.ID, m.Incarnation, m.State == cluster.Alive && m.Offer.State >= stateversion.SafeDefaults}
		if i := slices.Index(sources, clockSource{id: m.ID}); i >= 0 {
			sources[i] = source
		} else if len(servers) == 0 && m.InLog && m.State != cluster.Left {
			sources = append(sources, source)
		}
	}
	return sources
}

// compareClocks reads the clocks of the live sources, and reports whether all have responded.
func (n *node) compareClocks(ctx context.Context, sources []clockSource) bool {
	var ids []string
	var calls sync.WaitGroup
	failed := make([]bool, len(sources))

	for i, s := range sources {
		ids = append(ids, s.id)
		if !s.responds || fsm.NodeID(s.id) == n.peers.Self() {
			continue
		}

		calls.Go(func() {
			start := time.Now()
			shown, err := clockCall.On(ctx, n.peers, fsm.NodeID(s.id), peer.None{})
			failed[i] = err != nil || time.Since(start) > clockCall.Timeout // this process may have been frozen
			if !failed[i] {
				n.clock.Observe(s.id, shown)
			}
		})
	}

	calls.Wait()
	n.clock.SetVoters(ids)
	if !slices.Contains(failed, true) {
		n.clocksCompared.Store(true)
		return true
	}
	return false
}

// compareClocksBeforeLeading keeps a node that is elected just after its start from using a wrong time. It does not
// delay a usual failover.
func (n *node) compareClocksBeforeLeading(ctx context.Context) {
	last := n.replica.State().Now()
	if !n.clocksCompared.Load() && n.clock.Now().Sub(last).Abs() > clockStep {
		n.compareClocks(ctx, n.clockSources())
	}
}

// clockFault describes how a node's clock disagrees with the majority, or returns "".
func (n *node) clockFault(id fsm.NodeID) string {
	switch offset := n.clock.Offset(string(id)).Round(time.Second); {
	case offset > 0:
		return fmt.Sprintf("its clock is %s ahead of the majority", offset)
	case offset < 0:
		return fmt.Sprintf("its clock is %s behind the majority", -offset)
	}
	return ""
}

// saveClock stores the settled time until ctx is done.
func (n *node) saveClock(ctx context.Context) error {
	for wait := time.Duration(0); backoff.Sleep(ctx, wait); wait = clock.SaveInterval {
		if err := n.clock.Save(); err != nil {
			n.log.Warn("cannot save the time", "error", err)
		}
	}
	return nil
}

// recordClockSteps makes the state of an idle cluster follow a step of the leader's time. It runs until ctx is done.
func (n *node) recordClockSteps(ctx context.Context) error {
	last := n.clock.Now()

	for backoff.Sleep(ctx, clockCheckInterval) {
		s := n.replica.State()
		now := n.clock.Now().Round(0)
		hasStepped := now.Sub(last) > clockStep || s.Now().Sub(now) > clockStep
		last = now
		if !hasStepped || s.Version() < stateversion.SafeDefaults {
			continue
		}

		onlyTime := fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: s.Version()}}
		if _, err := n.proposer.Propose(ctx, onlyTime); err != nil {
			return err
		}
	}
	return nil
}
