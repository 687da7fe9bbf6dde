package main

import (
	"time"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/meter"
)

// newMeter makes this node's metrics. Nothing is asked for before the node is assembled:
// the API answers later.
func (n *node) newMeter() *meter.Meter {
	return meter.New(meter.Config{State: n.replica.State, Standing: n.standing, Stores: n.fullness, Disk: n.diskUse, Now: time.Now})
}

func (n *node) standing() meter.Standing {
	s := n.cluster.Stats()
	out := meter.Standing{
		Leads: s.State == "leader", HasLog: s.HasLog, Term: s.Term, LastIndex: s.LastIndex, Committed: s.CommitIndex,
		Applied: s.Applied, LastContact: s.LastContact,
	}
	for _, server := range s.Servers {
		if server.Voter {
			out.Voters++
			if server.State == cluster.Alive {
				out.AliveVoters++
			}
		}
	}
	n.load.mu.Lock()
	out.BusyCPU, out.UsedMemory = n.load.now.CPU, n.load.now.Memory
	n.load.mu.Unlock()
	snap, _ := n.cluster.Watch()
	out.HasLeader = snap.HasLeader
	for _, m := range snap.Members {
		switch m.State {
		case cluster.Alive:
			out.Alive++
		case cluster.Left: // gossip remembers it for a while
		default:
			out.Silent++
		}
	}
	return out
}

// fullness is how full this node's stores are.
func (n *node) fullness() []meter.Store {
	files, filesMost := n.blobs.Size()
	logs, logsMost := n.sealed.Size()
	return []meter.Store{{Name: "files", Bytes: files, Budget: filesMost}, {Name: "logs", Bytes: logs, Budget: logsMost}}
}

func (n *node) diskUse() (used float64, full bool) {
	usage, err := disk.Usage(n.cfg.dataDir)
	if err != nil {
		return 0, true // who can't be measured can't be written to either
	}
	n.load.mu.Lock()
	defer n.load.mu.Unlock()
	return usage.UsedPercent / 100, n.load.now.Full
}
