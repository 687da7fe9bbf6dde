package cluster

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// maxListedNodes limits the unreachable nodes that NoLeaderAdvice names.
const maxListedNodes = 5

// NoLeaderAdvice explains why this node knows no leader, and what the operator can do. Each line of the result is one
// statement. It returns "" if there is a leader.
func (c *Cluster) NoLeaderAdvice() string {
	snap, _ := c.Watch()
	if snap.HasLeader {
		return ""
	}

	// The node is named, because another one may have forwarded the request.
	name := cmp.Or(c.cfg.Offer.Name, c.nodeID)
	stats := c.Stats()
	if !stats.HasLog {
		return adviceWithoutLog(name, c.unreachablePeers())
	}
	return adviceWithLog(name, stats, c.lastEntryTerm())
}

// lastEntryTerm returns the term of the last log entry. The index alone does not show which log is the newest, because
// a former leader can have many entries that were never committed.
func (c *Cluster) lastEntryTerm() uint64 {
	stats := c.raft.Load().Stats()
	inLog, _ := strconv.ParseUint(stats["last_log_term"], 10, 64)
	inSnapshot, _ := strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	return max(inLog, inSnapshot)
}

func adviceWithLog(name string, stats Stats, lastTerm uint64) string {
	voters := 0
	var unreachable []string
	for _, s := range stats.Servers {
		if s.Voter {
			voters++
		}
		if s.Voter && s.State != Alive {
			unreachable = append(unreachable, describeVoter(s))
		}
	}

	if voters-len(unreachable) > voters/2 {
		return "a majority of the voters seems alive, so try again in a few seconds\n" +
			"if this lasts, check their logs, their disks, and TCP between their cluster ports"
	}
	return fmt.Sprintf("%s cannot reach these voters: %s\n"+
		"start them or repair the network, and the cluster continues with all its data\n"+
		"if their addresses have changed, restart this node with --join HOST\n"+
		"if they are permanently lost, stop all nodes and run `narwhal recover` on the one with the newest log\n"+
		"%s has the log up to term %d, entry %d; compare the terms first",
		name, strings.Join(unreachable, ", "), name, lastTerm, stats.LastIndex)
}

// describeVoter omits the placeholder that a restore or recovery records as the address of its first node.
func describeVoter(s ServerStats) string {
	name := cmp.Or(s.Name, s.ID)
	if _, _, err := net.SplitHostPort(s.Addr); err != nil {
		return name
	}
	return name + " at " + s.Addr
}

func adviceWithoutLog(name string, unreachable []string) string {
	if extra := len(unreachable) - maxListedNodes; extra > 0 {
		unreachable = append(unreachable[:maxListedNodes], fmt.Sprintf("and %d more", extra))
	}

	cause := name + " has no current copy of the state"
	if len(unreachable) > 0 {
		cause += ", and cannot reach " + strings.Join(unreachable, ", ")
	}
	return cause + "\n" +
		"start the voters or repair the network; if their addresses have changed, restart it with --join HOST\n" +
		"if a majority is permanently lost, run `narwhal recover` on a voter or the standby, or else restore a backup"
}

// unreachablePeers describes the nodes that are not alive, including those that have been down since this node started.
func (c *Cluster) unreachablePeers() (peers []string) {
	for id, addr := range c.members.knownAddresses() {
		if m, _ := c.members.member(id); m.State != Alive {
			peers = append(peers, cmp.Or(m.Offer.Name, "the node")+" at "+addr)
		}
	}

	slices.Sort(peers)
	return slices.Compact(peers) // a replaced node has the address of its successor
}
