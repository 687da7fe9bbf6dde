package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/backoff"
)

const (
	changeTimeout  = 5 * time.Second
	statsTimeout   = time.Second
	avoidDuration  = 10 * time.Second // skip a node this long after a failed change or its removal
	catchUpTimeout = 2 * time.Minute  // after this, another non-voter is added as well
	maxTrailing    = 250              // lag, in entries, that still counts as caught up
)

// voterReconciler applies the changes chosen by decide during one leader term.
type voterReconciler struct {
	c        *Cluster
	raft     *raft.Raft
	caughtUp map[string]time.Time // since when each non-voter has been caught up
	lagging  map[string]time.Time // since when each non-voter has been lagging
	avoid    map[string]time.Time // until when each node is skipped
}

// reconcileVoters is the leader's loop around decide. It makes one change at a time.
func (c *Cluster) reconcileVoters(ctx context.Context, _ uint64) error {
	k := &voterReconciler{c: c, raft: c.raft.Load(), caughtUp: map[string]time.Time{}, lagging: map[string]time.Time{},
		avoid: map[string]time.Time{}}
	for backoff.Sleep(ctx, c.cfg.Reconcile) {
		for ctx.Err() == nil {
			e, err := k.observe(ctx, time.Now())
			if err != nil {
				return err
			}
			step := decide(e)
			if step.Kind == changeNone {
				break
			}
			c.log.Info("changing the voter set", "what", string(step.Kind), "node", step.ID, "why", step.Reason)
			if err := k.apply(ctx, step); err != nil {
				c.log.Warn("voter change failed", "what", string(step.Kind), "node", step.ID, "err", err)
				k.avoid[step.ID] = time.Now().Add(avoidDuration)
				break
			}
		}
	}
	return nil
}

// observe collects the input of decide. It queries only the non-voters; gossip and Raft provide enough information
// about the other nodes.
func (k *voterReconciler) observe(ctx context.Context, now time.Time) (voterInput, error) {
	future := k.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return voterInput{}, fmt.Errorf("read configuration: %w", translateRaftError(err))
	}
	cfg := k.c.cfg
	e := voterInput{Self: k.c.nodeID, MaxVoters: cfg.MaxVoters, DeadVoterAfter: cfg.DeadVoterAfter}
	var nonvoters []string
	for _, s := range future.Configuration().Servers {
		voter := s.Suffrage == raft.Voter
		e.Servers = append(e.Servers, server{ID: string(s.ID), Voter: voter})
		if !voter {
			nonvoters = append(nonvoters, string(s.ID))
		}
	}
	k.updateProgress(ctx, nonvoters, now)
	snap, _ := k.c.members.watch()
	for _, m := range snap.Members {
		since, ok := k.caughtUp[m.ID]
		x := candidate{ID: m.ID, State: m.State, Role: m.Role, Leaving: m.Leaving, Zone: m.Offer.Zone, Started: m.Started,
			CaughtUp: ok, Ready: ok && now.Sub(since) >= cfg.StabilizationTime, Avoid: now.Before(k.avoid[m.ID]), InLog: m.InLog}
		if since, ok := k.lagging[m.ID]; ok && now.Sub(since) > catchUpTimeout {
			x.Lagging = true
		}
		if m.State != Alive {
			x.GoneFor = now.Sub(m.Since)
		}
		if m.ID == k.c.nodeID {
			x.Leaving = k.c.leaving.Load() // gossip may not reflect the local flag yet
		}
		e.Members = append(e.Members, x)
	}
	e.Members = k.addUnseen(e, now)
	return e, nil
}

// addUnseen adds the servers that gossip has not reported yet. They count as down since this node started, not as
// long dead.
func (k *voterReconciler) addUnseen(e voterInput, now time.Time) []candidate {
	for _, s := range e.Servers {
		if !slices.ContainsFunc(e.Members, func(m candidate) bool { return m.ID == s.ID }) {
			e.Members = append(e.Members, candidate{ID: s.ID, State: Dead, GoneFor: now.Sub(k.c.startedAt)})
		}
	}
	return e.Members
}

// updateProgress checks which non-voters have caught up.
func (k *voterReconciler) updateProgress(ctx context.Context, ids []string, now time.Time) {
	var wg sync.WaitGroup
	reachable := make([]error, len(ids))
	for i, id := range ids {
		wg.Go(func() { reachable[i] = k.checkCaughtUp(ctx, id) })
	}
	wg.Wait()
	for i, id := range ids {
		if reachable[i] != nil {
			k.c.log.Debug("non-voter is not ready", "node", id, "err", reachable[i])
			delete(k.caughtUp, id)
			setIfAbsent(k.lagging, id, now)
			continue
		}
		setIfAbsent(k.caughtUp, id, now)
		delete(k.lagging, id)
	}
	other := func(id string, _ time.Time) bool { return !slices.Contains(ids, id) }
	maps.DeleteFunc(k.caughtUp, other)
	maps.DeleteFunc(k.lagging, other)
}

// setIfAbsent records now for id unless it already has a time.
func setIfAbsent(since map[string]time.Time, id string, now time.Time) {
	if _, ok := since[id]; !ok {
		since[id] = now
	}
}

// checkCaughtUp returns nil if the node is closely following this leader.
func (k *voterReconciler) checkCaughtUp(ctx context.Context, id string) error {
	s, err := k.c.fetchStats(ctx, id)
	if err != nil {
		return err
	}
	switch last := k.raft.LastIndex(); {
	case !s.HasLog: // as a voter it could not acknowledge entries
		return errors.New("the node cannot store the Raft log")
	case s.Term != k.raft.CurrentTerm():
		return fmt.Errorf("the node is in term %d", s.Term)
	case s.LastIndex+maxTrailing < last:
		return fmt.Errorf("the node has %d of %d entries", s.LastIndex, last)
	case s.LastContact < 0 || s.LastContact > k.c.cfg.HeartbeatTimeout:
		return errors.New("the node has no recent contact with the leader")
	}
	return nil
}

// apply makes one change, but only if this node is still the leader. A later leader may have changed the
// configuration since.
func (k *voterReconciler) apply(ctx context.Context, step change) error {
	addr, known := k.c.members.address(step.ID)
	switch step.Kind {
	case changeAdd:
		if !known {
			return ErrUnknownNode
		}
		if _, err := k.c.fetchStats(ctx, step.ID); err != nil {
			return err
		}
	case changePromote:
		if err := k.checkCaughtUp(ctx, step.ID); err != nil {
			return err
		}
	case changeRemove:
		k.avoid[step.ID] = time.Now().Add(avoidDuration)
	case changeTransfer:
		return k.c.transferLeadership()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return k.configure(step.Kind, raft.ServerID(step.ID), raft.ServerAddress(addr))
}

// configure changes the Raft configuration. Raft adopts a new configuration even if writing it to disk fails, and
// only a restart reloads the stored one. A failed write therefore stops the node.
func (k *voterReconciler) configure(kind changeKind, id raft.ServerID, addr raft.ServerAddress) error {
	r := k.c.raftRefs.acquire(&k.c.raft)
	if r == nil {
		return ErrNotRunning
	}
	defer k.c.raftRefs.release()
	var future raft.IndexFuture
	switch kind {
	case changeAdd:
		future = r.AddNonvoter(id, addr, 0, changeTimeout)
	case changePromote:
		future = r.AddVoter(id, addr, 0, changeTimeout)
	case changeRemove:
		future = r.RemoveServer(id, 0, changeTimeout)
	default:
		return fmt.Errorf("unknown change %q", kind)
	}
	err := future.Error()
	stored := err == nil || errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrNotLeader)
	if !stored && k.c.store.bolt.failing.Load() {
		select {
		case k.c.fatal <- fmt.Errorf("change the Raft configuration: disk write failed: %w", err):
		default:
		}
	}
	return err
}
