package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// Leave permanently removes this node from the cluster. The leader removes it from the Raft configuration after
// another node has replaced it as voter and, if necessary, as leader. When Leave returns nil, the caller should
// cancel Run's context; the node then refuses to start without --join. If ctx is done first, the node remains a
// member.
func (c *Cluster) Leave(ctx context.Context) error {
	select {
	case <-c.ready:
	default:
		return fmt.Errorf("leave cluster: %w", ErrNotRunning)
	}
	if c.members.alone() && !c.KnowsPeers() {
		return fmt.Errorf("leave cluster: %w", ErrAlone)
	}
	c.leaving.Store(true)
	c.gossip.announceLater()
	if err := c.AwaitRemoval(ctx, c.nodeID); err != nil {
		c.leaving.Store(false)
		c.gossip.announceLater()
		return fmt.Errorf("leave cluster: %w", err)
	}
	if err := c.gossip.announceToLeader(); err != nil {
		c.log.Warn("cannot tell the leader that this node leaves; if it stays listed, run `narwhal nodes rm`", "error", err)
	}
	return c.updateIdentity(func(id *Identity) { id.Left = true })
}

// CheckLeave returns an error if Leave could not finish now: this is the only node, or the remaining voters would have
// no majority and no other node could become a voter. It waits for a leader for up to startTimeout.
func (c *Cluster) CheckLeave(ctx context.Context) error {
	if c.members.alone() && !c.KnowsPeers() {
		return ErrAlone
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		stats, err := c.LeaderStats(ctx)
		if err == nil && stats.State == "leader" {
			return checkLeave(c.nodeID, stats.Servers, c.Members())
		}
		if !backoff.Sleep(ctx, leavePollInterval) {
			return errors.New("the cluster has no reachable leader; see `narwhal status`")
		}
	}
}

func checkLeave(self string, servers []ServerStats, members []Member) error {
	voters, alive := map[string]bool{}, 0
	for _, s := range servers {
		if s.Voter {
			voters[s.ID] = true
			if s.ID != self && s.State == Alive {
				alive++
			}
		}
	}
	isSpare := func(m Member) bool { return !voters[m.ID] && m.State == Alive && !m.Leaving && m.Role != RoleNoVoter }
	switch rest := len(voters) - 1; {
	case !voters[self] || alive > rest/2 || slices.ContainsFunc(members, isSpare):
		return nil
	case rest == 0:
		return errors.New("it is the only voter, and no live node can become one; add a node first")
	default:
		return fmt.Errorf("only %d of the other %d voters are alive, which is no majority; "+
			"restart the dead voters, or remove them with `narwhal nodes rm`", alive, rest)
	}
}

// AwaitRemoval polls the leader until its Raft configuration no longer includes a node.
func (c *Cluster) AwaitRemoval(ctx context.Context, nodeID string) error {
	for {
		s, err := c.LeaderStats(ctx)
		if err == nil && s.State == "leader" && s.NodeID != nodeID &&
			!slices.ContainsFunc(s.Servers, func(server ServerStats) bool { return server.ID == nodeID }) {
			return nil
		}
		if !backoff.Sleep(ctx, leavePollInterval) {
			return fmt.Errorf("wait for removal from the Raft configuration: %w", ctx.Err())
		}
	}
}

// Recover makes this node the only voter of a new generation of its cluster, after the quorum is permanently lost.
// Entries stored only on the lost nodes are lost, and uncommitted local entries may become committed. Other voters
// set aside their Raft logs if they return. Recover uses machine as scratch space, so run the node with a new one. No
// other process may have the data directory open.
func Recover(cfg Config, machine Machine, log *slog.Logger) (Identity, error) {
	if err := cfg.Validate(); err != nil {
		return Identity{}, err
	}
	cfg = cfg.withDefaults()
	lock, err := lockDir(cfg.DataDir)
	if err != nil {
		return Identity{}, err
	}
	defer lock.Close()
	if err := finishRestore(cfg.DataDir); err != nil {
		return Identity{}, err
	}
	id, err := loadIdentity(cfg.DataDir)
	if err != nil {
		return Identity{}, err
	}
	if id == nil || id.Left || !id.Logged {
		return Identity{}, fmt.Errorf("recover cluster: %s has no Raft log to recover from; use a node that was a voter "+
			"or the standby, or restore a backup", filepath.Join(cfg.DataDir, raftDir))
	}
	store, err := openLogStore(filepath.Join(cfg.DataDir, raftDir), log)
	if err != nil {
		return Identity{}, err
	}
	defer func() { _ = store.bolt.Close() }() // its writes are already synced
	// Save the generation first. After a crash, a node with only the new generation still rejects the old members,
	// but a node with only the new log would talk to them.
	id.Generation = nextGeneration(id.Generation)
	id.RecoveredGeneration = id.Generation
	if err := id.save(cfg.DataDir); err != nil {
		return Identity{}, err
	}
	addr, trans := raft.NewInmemTransport("")
	singleVoter := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(id.NodeID), Address: addr}}}
	conf := raftConfig(cfg, id.NodeID, nil, log)
	if err := raft.RecoverCluster(conf, newRaftFSM(machine), store.cache, store.bolt, store.snaps, trans, singleVoter); err != nil {
		return Identity{}, fmt.Errorf("recover cluster: %w", err)
	}
	log.Warn("recovered the cluster with this node as its only member", "cluster", id.ClusterID, "node", id.NodeID,
		"generation", id.Generation)
	return *id, nil
}
