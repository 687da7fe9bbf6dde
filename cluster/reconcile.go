package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	changeTimeout   = 5 * time.Second
	statsTimeout    = time.Second
	exclusionPeriod = 10 * time.Second // skip a node this long after a failed change or its removal
	catchUpTimeout  = 2 * time.Minute  // if a non-voter lags this long, another one is added
	maxTrailing     = 250              // lag, in entries, that still counts as caught up
)

// voterReconciler applies the changes chosen by decide during one leader term.
type voterReconciler struct {
	c             *Cluster
	raft          *raft.Raft
	caughtUp      map[string]time.Time // since when each non-voter has been caught up
	lagging       map[string]time.Time // since when each non-voter has been lagging
	excludedUntil map[string]time.Time // until when each node is skipped
}

// reconcileVoters is the leader's loop around decide. It makes one change at a time.
func (c *Cluster) reconcileVoters(ctx context.Context, _ uint64) error {
	r := &voterReconciler{c: c, raft: c.raft.Load(), caughtUp: map[string]time.Time{}, lagging: map[string]time.Time{},
		excludedUntil: map[string]time.Time{}}
	for backoff.Sleep(ctx, c.cfg.Reconcile) {
		for ctx.Err() == nil {
			input, err := r.observe(ctx, time.Now())
			if err != nil {
				return err
			}
			step := decide(input)
			if step.Kind == changeNone {
				break
			}
			c.log.Info("changing the voter set", "what", string(step.Kind), "node", step.ID, "why", step.Reason)
			if err := r.apply(ctx, step); err != nil {
				c.log.Warn("voter change failed", "what", string(step.Kind), "node", step.ID, "error", err)
				r.excludedUntil[step.ID] = time.Now().Add(exclusionPeriod)
				break
			}
			if step.Kind == changeTransfer { // ctx may outlast the leadership for a moment
				break
			}
		}
	}
	return nil
}

// observe collects the input of decide. It queries only the non-voters; gossip and Raft provide enough information
// about the other nodes.
func (r *voterReconciler) observe(ctx context.Context, now time.Time) (voterInput, error) {
	future := r.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return voterInput{}, fmt.Errorf("read configuration: %w", translateRaftError(err))
	}
	cfg := r.c.cfg
	input := voterInput{Self: r.c.nodeID, MaxVoters: cfg.MaxVoters, DeadVoterAfter: cfg.DeadVoterAfter}
	var nonvoters []string
	for _, s := range future.Configuration().Servers {
		voter := s.Suffrage == raft.Voter
		input.Servers = append(input.Servers, server{ID: string(s.ID), Voter: voter})
		if !voter {
			nonvoters = append(nonvoters, string(s.ID))
		}
	}
	r.updateProgress(ctx, nonvoters, now)
	snap, _ := r.c.members.watch()
	generation := r.c.Identity().Generation
	for _, m := range snap.Members {
		since, ok := r.caughtUp[m.ID]
		cand := candidate{ID: m.ID, State: m.State, Role: m.Role, Leaving: m.Leaving, Zone: m.Offer.Zone, Started: m.Started,
			CaughtUp: ok, Ready: ok && now.Sub(since) >= cfg.StabilizationTime, Excluded: now.Before(r.excludedUntil[m.ID]), InConfig: m.InLog}
		if since, ok := r.lagging[m.ID]; ok && now.Sub(since) > catchUpTimeout {
			cand.Lagging = true
		}
		if m.Generation != generation { // it cannot replicate this log until it has rejoined
			cand.Excluded = true
		}
		cand.Outdated = cfg.StateVersion != nil && uint(max(1, m.Offer.State)) < cfg.StateVersion()
		if m.State != Alive {
			cand.GoneFor = now.Sub(m.Since)
		}
		if m.ID == r.c.nodeID {
			cand.Leaving = r.c.leaving.Load() // gossip may not reflect the local flag yet
		}
		input.Members = append(input.Members, cand)
	}
	input.Members = r.addUnseen(input, now)
	return input, nil
}

// addUnseen adds the servers that gossip has not reported yet. They count as down since this node started, not as
// long dead.
func (r *voterReconciler) addUnseen(input voterInput, now time.Time) []candidate {
	for _, s := range input.Servers {
		if !slices.ContainsFunc(input.Members, func(m candidate) bool { return m.ID == s.ID }) {
			input.Members = append(input.Members, candidate{ID: s.ID, State: Dead, GoneFor: now.Sub(r.c.startedAt)})
		}
	}
	return input.Members
}

// updateProgress checks which non-voters have caught up.
func (r *voterReconciler) updateProgress(ctx context.Context, ids []string, now time.Time) {
	var wg sync.WaitGroup
	errs := make([]error, len(ids))
	for i, id := range ids {
		wg.Go(func() { errs[i] = r.checkCaughtUp(ctx, id) })
	}
	wg.Wait()
	for i, id := range ids {
		if errs[i] != nil {
			r.c.log.Debug("non-voter is not ready", "node", id, "error", errs[i])
			delete(r.caughtUp, id)
			setIfAbsent(r.lagging, id, now)
			continue
		}
		setIfAbsent(r.caughtUp, id, now)
		delete(r.lagging, id)
	}
	other := func(id string, _ time.Time) bool { return !slices.Contains(ids, id) }
	maps.DeleteFunc(r.caughtUp, other)
	maps.DeleteFunc(r.lagging, other)
}

// setIfAbsent records now for id unless it already has a time.
func setIfAbsent(since map[string]time.Time, id string, now time.Time) {
	if _, ok := since[id]; !ok {
		since[id] = now
	}
}

// checkCaughtUp returns nil if the node is closely following this leader.
func (r *voterReconciler) checkCaughtUp(ctx context.Context, id string) error {
	s, err := r.c.fetchStats(ctx, id)
	if err != nil {
		return err
	}
	switch last := r.raft.LastIndex(); {
	case !s.HasLog: // as a voter it could not acknowledge entries
		return errors.New("the node cannot store the Raft log")
	case s.Term != r.raft.CurrentTerm():
		return fmt.Errorf("the node is in term %d", s.Term)
	case s.LastIndex+maxTrailing < last:
		return fmt.Errorf("the node has %d of %d entries", s.LastIndex, last)
	case s.LastContact < 0 || s.LastContact > r.c.cfg.HeartbeatTimeout:
		return errors.New("the node has no recent contact with the leader")
	}
	return nil
}

// apply makes one change, but only if this node is still the leader. A later leader may have changed the
// configuration since.
func (r *voterReconciler) apply(ctx context.Context, step change) error {
	addr, known := r.c.members.address(step.ID)
	switch step.Kind {
	case changeAdd:
		if !known {
			return ErrUnknownNode
		}
		if _, err := r.c.fetchStats(ctx, step.ID); err != nil {
			return err
		}
	case changePromote:
		if err := r.checkCaughtUp(ctx, step.ID); err != nil {
			return err
		}
	case changeRemove:
		r.excludedUntil[step.ID] = time.Now().Add(exclusionPeriod)
	case changeTransfer:
		return r.c.transferLeadership()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	servers := r.raft.GetConfiguration().Configuration().Servers
	return r.configure(step.Kind, raft.ServerID(step.ID), uniqueAddress(servers, step.ID, addr))
}

// uniqueAddress returns the address to record for a node in the Raft configuration. Raft rejects duplicates, but
// another server may be recorded at addr: it has moved, or this node replaces it on the same host. The result then has
// the form NODE@HOST:PORT, so the node can catch up while the other server keeps its vote.
//
// A server keeps its recorded address, because changing it is a data race in Raft's replication (hashicorp/raft issue
// 681). addressProvider supplies the current one.
func uniqueAddress(servers []raft.Server, id, addr string) raft.ServerAddress {
	if i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id }); i >= 0 {
		return servers[i].Address
	}
	if slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.Address) == addr }) {
		return raft.ServerAddress(id + "@" + addr)
	}
	return raft.ServerAddress(addr)
}

// recordedAddress returns the HOST:PORT of a server in the Raft configuration.
func recordedAddress(s raft.Server) string {
	return strings.TrimPrefix(string(s.Address), string(s.ID)+"@")
}

// configure changes the Raft configuration. Raft adopts a new configuration even if writing it to disk fails, and
// only a restart reloads the stored one. A failed write therefore stops the node.
func (r *voterReconciler) configure(kind changeKind, id raft.ServerID, addr raft.ServerAddress) error {
	node := r.c.raftRefs.acquire(&r.c.raft)
	if node == nil {
		return ErrNotRunning
	}
	defer r.c.raftRefs.release()
	var future raft.IndexFuture
	switch kind {
	case changeAdd:
		future = node.AddNonvoter(id, addr, 0, changeTimeout)
	case changePromote:
		future = node.AddVoter(id, addr, 0, changeTimeout)
	case changeDemote:
		future = node.DemoteVoter(id, 0, changeTimeout)
	case changeRemove:
		future = node.RemoveServer(id, 0, changeTimeout)
	default:
		return fmt.Errorf("unknown change %q", kind)
	}
	err := future.Error()
	stored := err == nil || errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrNotLeader)
	if !stored && r.c.store.bolt.failing.Load() {
		select {
		case r.c.fatal <- fmt.Errorf("change the Raft configuration: disk write failed: %w", err):
		default:
		}
	}
	return err
}
