package node

import (
	"context"
	"time"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/forge/health"
	"github.com/codepr/narwhal/meter"
)

// newMeter creates the node's Prometheus metrics. The callbacks use parts that do not exist yet. That is safe, because
// the API serves /metrics only after the node is assembled.
func (n *node) newMeter() *meter.Meter {
	return meter.New(meter.Config{
		State: n.replica.State, Standing: n.clusterStats, Stores: n.storeSizes, Disk: n.diskUsage, Now: time.Now,
		Archived: n.countArchived, Quotas: n.recentQuotas,
	})
}

// recentQuotas returns nothing on a follower, because each node would need a token of each installation.
func (n *node) recentQuotas(ctx context.Context) []health.Quota {
	if !n.leading() {
		return nil
	}
	return n.forges.RecentQuotas(ctx, n.replica.State())
}

func (n *node) clusterStats() meter.RaftStats {
	raft, load := n.cluster.Stats(), n.load.current()
	snap, _ := n.cluster.Watch()
	stats := meter.RaftStats{
		Leads: raft.State == "leader", HasLeader: snap.HasLeader, HasLog: raft.HasLog, Term: raft.Term,
		LastIndex: raft.LastIndex, Committed: raft.CommitIndex, Applied: raft.Applied, LastContact: raft.LastContact,
		BusyCPU: load.CPU, UsedMemory: load.Memory,
	}
	stats.Voters, stats.AliveVoters = countVoters(raft)
	for _, m := range snap.Members {
		switch m.State {
		case cluster.Alive:
			stats.Alive++
		case cluster.Left: // gossip keeps departed nodes for a while
		default:
			stats.Silent++
		}
	}
	return stats
}

func (n *node) storeSizes() []meter.Store {
	files, filesBudget := n.storage.Archives.Size()
	logs, logsBudget := n.storage.SealedLogs.Size()
	return []meter.Store{
		{Name: "files", Bytes: files, Budget: filesBudget},
		{Name: "logs", Bytes: logs, Budget: logsBudget},
	}
}

func (n *node) diskUsage() (fraction float64, full bool) {
	usage, err := disk.Usage(n.cfg.DataDir)
	if err != nil {
		return 0, true // a disk that cannot be measured cannot be written to either
	}
	return usage.UsedPercent / 100, n.load.current().Full
}
