package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/sched"
)

// Packages api, sched, link and cluster do not import each other. Each declares the interfaces that it needs, and the
// types in this file implement them.

// leaderWatcher tells package link which node is the leader.
type leaderWatcher struct{ cluster *cluster.Cluster }

func (l leaderWatcher) Leader() (fsm.NodeID, bool) {
	m, _, ok := l.cluster.Leader()
	return fsm.NodeID(m.ID), ok
}

func (l leaderWatcher) Changed() <-chan struct{} {
	_, changed := l.cluster.Watch()
	return changed
}

// peerCluster implements peer.Cluster.
type peerCluster struct {
	leaderWatcher
	n *node
}

func (p peerCluster) Self() fsm.NodeID { return fsm.NodeID(p.cluster.Identity().NodeID) }

func (p peerCluster) Dial(ctx context.Context, node fsm.NodeID) (net.Conn, error) {
	if node.IsWorker() {
		return p.n.gateway.Dial(ctx, node)
	}
	return p.cluster.DialNode(ctx, string(node), peer.ALPN)
}

func (p peerCluster) Members() []peer.Member {
	snap, _ := p.cluster.Watch()
	members := make([]peer.Member, len(snap.Members))
	for i, m := range snap.Members {
		members[i] = peer.Member{
			ID: fsm.NodeID(m.ID), Name: m.Offer.Name, Zone: m.Offer.Zone, Alive: m.State == cluster.Alive,
			Left: m.State == cluster.Left, Hangs: m.Load.Hangs, InLog: m.InLog, Witness: m.Role == cluster.RoleVoterOnly,
		}
	}
	return members
}

// membership tells the dispatcher which nodes have left the cluster.
type membership struct{ cluster *cluster.Cluster }

func (m membership) Departed() ([]fsm.NodeID, <-chan struct{}) {
	snap, changed := m.cluster.Watch()
	var ids []fsm.NodeID
	for _, member := range snap.Members {
		if member.State == cluster.Left { // a node that is still leaving may end up staying
			ids = append(ids, fsm.NodeID(member.ID))
		}
	}
	return ids, changed
}

// explainer lets the API ask the dispatcher why jobs are waiting.
type explainer struct{ *sched.Dispatcher }

func (e explainer) Why(_ context.Context, jobs ...fsm.JobID) ([][]fsm.Reason, error) {
	reasons, err := e.Dispatcher.Why(jobs...)
	return reasons, translateError(err)
}

// clusterView implements api.Cluster.
type clusterView struct {
	*cluster.Cluster
	n      *node
	leaver *leaver
}

// voters returns the live nodes that hold the Raft log. It uses gossip, so it needs no leader.
func (v clusterView) voters() []fsm.NodeID {
	var ids []fsm.NodeID
	generation := v.Identity().Generation
	for _, m := range v.Cluster.Members() {
		if m.InLog && m.State == cluster.Alive && m.Generation == generation {
			ids = append(ids, fsm.NodeID(m.ID))
		}
	}
	return ids
}

func (v clusterView) Self() fsm.NodeID { return fsm.NodeID(v.Identity().NodeID) }

func (v clusterView) Leader() (api.Leader, <-chan struct{}) {
	snap, changed := v.Watch()
	if !snap.HasLeader {
		return api.Leader{}, changed
	}
	offer := snap.Leader.Offer
	return api.Leader{ID: fsm.NodeID(snap.Leader.ID), APIAddr: offer.APIAddr, TLS: offer.TLS}, changed
}

func (v clusterView) VerifyLeader(ctx context.Context) error {
	return translateError(v.Cluster.VerifyLeader(ctx))
}

// Leave removes this node from the cluster and stops it.
func (v clusterView) Leave(ctx context.Context) error {
	_, err := v.leaver.Leave(ctx, false)
	return err
}

// raftStats returns this node's Raft status. A node without the Raft log asks the leader instead.
func (v clusterView) raftStats() cluster.Stats {
	local := v.Stats()
	if local.HasLog {
		return local
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if remote, err := v.LeaderStats(ctx); err == nil {
		return remote
	}
	return local
}

func (v clusterView) Members() []api.Member {
	snap, _ := v.Watch()
	roles := make(map[string]string)
	var members []api.Member
	for _, s := range v.raftStats().Servers {
		roles[s.ID] = "nonvoter"
		if s.Voter {
			roles[s.ID] = "voter"
		}
		// Gossip does not know a server that has been down since this node started.
		if !slices.ContainsFunc(snap.Members, func(m cluster.Member) bool { return m.ID == s.ID }) {
			members = append(members, api.Member{ID: fsm.NodeID(s.ID), Name: s.ID, Addr: s.Addr, Role: roles[s.ID]})
		}
	}
	for _, m := range snap.Members {
		if m.State == cluster.Left {
			continue // gossip keeps departed nodes for a while
		}
		members = append(members, api.Member{
			ID: fsm.NodeID(m.ID), Name: m.Offer.Name, Addr: m.Addr, APIAddr: m.Offer.APIAddr, TLS: m.Offer.TLS,
			Role: cmp.Or(roles[m.ID], "none"), Leader: snap.HasLeader && snap.Leader.ID == m.ID,
			Alive: m.State == cluster.Alive, Full: m.Load.Full, Hangs: m.Load.Hangs, Open: m.Load.Open,
			Version: m.Offer.Version, Protocol: m.Offer.Protocol, StateVersion: max(1, m.Offer.State),
			Used: usageOf(m.Load), Bucket: bucketOf(m.Load), Engine: engineOf(m.Load),
		})
	}
	return members
}

func (v clusterView) Health() api.Health {
	stats := v.raftStats()
	h := api.Health{ClusterID: v.Identity().ClusterID, Tolerance: stats.Tolerance, Bucket: v.n.bucket.Status()}
	h.Tolerance = cmp.Or(h.Tolerance, "fault tolerance unknown: no leader responds to this node")
	h.Advice = v.NoLeaderAdvice()
	h.Voters, h.AliveVoters = countVoters(stats)
	if h.AliveVoters > h.Voters/2+1 { // the voters tolerate a failure, but the files may not
		var checked bool
		h.SingleCopyFiles, checked = v.n.storage.SingleCopies(context.Background())
		h.Tolerance = toleranceWithFiles(h.Tolerance, h.SingleCopyFiles, checked)
	}
	return h
}

// toleranceWithFiles corrects the description of the voters' fault tolerance, if files lack their second copy.
func toleranceWithFiles(ofVoters string, single int, checked bool) string {
	switch {
	case single > 0:
		return fmt.Sprintf("not fault tolerant now: there is only one copy of %s; see `narwhal doctor`",
			display.Count(single, "file"))
	case !checked:
		return "fault tolerance unknown: enough voters are alive, but not all files could be checked; see `narwhal doctor`"
	}
	return ofVoters
}

func countVoters(stats cluster.Stats) (voters, alive int) {
	for _, s := range stats.Servers {
		if s.Voter {
			voters++
			if s.State == cluster.Alive {
				alive++
			}
		}
	}
	return voters, alive
}
