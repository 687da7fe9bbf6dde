package main

import (
	"math"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/link"
)

// useEvery is how often a node tells all others how busy its machine is: often enough for
// people to look at, and seldom enough for gossip. The leader hears it with each beat.
const useEvery = 10 * time.Second

// telling has what is measured for the leader be told to the others too.
func (s surroundings) telling(measure func() link.Load) func() link.Load {
	if s.use == nil {
		return measure
	}
	var told time.Time
	return func() link.Load {
		l := measure()
		if time.Since(told) >= useEvery {
			told = time.Now()
			s.use(l)
		}
		return l
	}
}

// use is told how busy the machine is. It is rounded: gossip is for what has changed.
func (l *load) use(m link.Load) {
	const memory, disk = 32 << 20, 256 << 20
	l.change(func(now *cluster.Load) {
		now.CPU = int64(math.Round(m.CPU*10)) * 100
		now.Memory, now.Disk = m.Memory/memory*memory, m.Disk/disk*disk
	})
}

// useOf is how busy a node's machine is, as it tells by gossip.
func useOf(l cluster.Load) *api.NodeUse {
	if l.Memory == 0 { // a machine that is on uses some
		return nil
	}
	return &api.NodeUse{CPU: l.CPU, Memory: l.Memory, DiskFree: l.Disk}
}
