package meter

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// RaftStats is the Raft and gossip status of this node.
type RaftStats struct {
	Leads, HasLeader, HasLog   bool // whether this node is the leader, knows the leader, and stores the Raft log
	Term, LastIndex, Committed uint64
	Applied                    uint64
	LastContact                time.Duration // time since contact with the leader; negative if never
	Voters, AliveVoters        int           // in the Raft configuration; 0 if !HasLog
	Alive, Silent              int           // members that gossip reports as alive, and as not alive
	BusyCPU                    int64         // milli-CPUs in use on this host, by any process
	UsedMemory                 int64         // bytes in use on this host
}

// raftCollector exports RaftStats on each scrape.
type raftCollector struct{ stats func() RaftStats }

var (
	isLeader     = desc("is_leader", "1 if this node is the leader, otherwise 0.")
	hasLeader    = desc("has_leader", "1 if this node knows the leader, otherwise 0.")
	raftTerm     = desc("raft_term", "Current Raft term on this node. It increases with each election.")
	raftLast     = desc("raft_last_index", "Index of the last Raft log entry on this node.")
	raftCommit   = desc("raft_commit_index", "Index of the last Raft log entry that this node knows is committed.")
	raftApplied  = desc("raft_applied_index", "Index of the last Raft log entry that this node has applied.")
	raftContact  = desc("raft_leader_last_contact_seconds", "Time since this node last heard from the leader; 0 on the leader.")
	raftVoters   = desc("raft_voters", "Raft voters, by whether gossip reports them as alive.", "alive")
	gossipMember = desc("gossip_members", "Members known to this node, by whether they are alive.", "alive")
	machineCPU   = desc("machine_busy_cpu_cores", "CPU cores in use on this node's host, by jobs and all other processes.")
	machineMem   = desc("machine_used_memory_bytes", "Memory in use on this node's host, by jobs and all other processes.")
)

// Describe implements prometheus.Collector.
func (c *raftCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{isLeader, hasLeader, raftTerm, raftLast, raftCommit, raftApplied, raftContact,
		raftVoters, gossipMember, machineCPU, machineMem} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A node that does not store the Raft log omits the Raft metrics.
func (c *raftCollector) Collect(ch chan<- prometheus.Metric) {
	s := c.stats()
	gauge(ch, isLeader, boolValue(s.Leads))
	gauge(ch, hasLeader, boolValue(s.HasLeader))
	gauge(ch, gossipMember, float64(s.Alive), "true")
	gauge(ch, gossipMember, float64(s.Silent), "false")
	gauge(ch, machineCPU, float64(s.BusyCPU)/1000)
	gauge(ch, machineMem, float64(s.UsedMemory))
	if !s.HasLog {
		return
	}
	gauge(ch, raftTerm, float64(s.Term))
	gauge(ch, raftLast, float64(s.LastIndex))
	gauge(ch, raftCommit, float64(s.Committed))
	gauge(ch, raftApplied, float64(s.Applied))
	gauge(ch, raftVoters, float64(s.AliveVoters), "true")
	gauge(ch, raftVoters, float64(s.Voters-s.AliveVoters), "false")
	if s.LastContact >= 0 {
		gauge(ch, raftContact, s.LastContact.Seconds())
	}
}
