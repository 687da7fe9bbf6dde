package node

import (
	"time"

	"github.com/codepr/narwhal/cluster"
)

// withApplyDelay implements [ClusterConfig.ApplyDelay]. It returns machine unchanged if delay is 0.
func withApplyDelay(machine cluster.Machine, delay time.Duration, stats func() cluster.Stats) cluster.Machine {
	if delay == 0 {
		return machine
	}
	return &delayedMachine{Machine: machine, delay: delay, stats: stats}
}

// delayedMachine applies a follower's entries between one and two delays after their commit.
// One sleep covers all entries that were committed before it, so delays do not add up.
type delayedMachine struct {
	cluster.Machine
	delay time.Duration
	stats func() cluster.Stats
	due   uint64 // entries up to this index have waited
}

func (m *delayedMachine) Apply(index, term uint64, entry []byte) (any, error) {
	if index > m.due {
		if stats := m.stats(); stats.State != "leader" {
			m.due = stats.CommitIndex
			time.Sleep(m.delay)
		}
	}
	return m.Machine.Apply(index, term, entry)
}
