package main

import (
	"fmt"
	"os"
	"time"

	"github.com/codepr/narwhal/cluster"
)

// applyDelayVariable makes a follower apply committed entries late. It is for tests only;
// see ApplyDelay in internal/testing/testcluster.
const applyDelayVariable = "NARWHAL_TEST_APPLY_DELAY"

// withApplyDelay returns machine unchanged unless applyDelayVariable is set.
func withApplyDelay(machine cluster.Machine, stats func() cluster.Stats) (cluster.Machine, error) {
	text := os.Getenv(applyDelayVariable)
	if text == "" {
		return machine, nil
	}
	delay, err := time.ParseDuration(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", applyDelayVariable, err)
	}
	return &delayedMachine{Machine: machine, delay: delay, stats: stats}, nil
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
