// Package cgroupmem reads the memory counters of a cgroup, in cgroup v1 or v2.
//
// Invariant: a counter that cannot be read is zero, and never shows that a cgroup has stayed below its limit.
package cgroupmem

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// slack is how far the peak can be below the limit after an OOM kill: the refused allocation is not counted.
const slack = 2 << 20

// Counters describes a cgroup's use of memory since its creation.
type Counters struct {
	Peak  int64 // bytes, including the page cache
	Kills int   // processes that the OOM killer has killed, for any limit or for the host

	v2        bool
	limitOOMs int // how often the limit of this cgroup, or of a descendant, has refused an allocation; only in v2
}

// Read returns the counters of the cgroup in dir.
func Read(dir string) Counters {
	read := func(name string) string {
		data, _ := os.ReadFile(filepath.Join(dir, name)) // the files depend on the kernel
		return strings.TrimSpace(string(data))
	}

	events := read("memory.events")
	peakFile := "memory.peak"
	c := Counters{v2: events != ""}
	if !c.v2 {
		events = read("memory.oom_control")
		peakFile = "memory.max_usage_in_bytes"
	}

	c.Peak, _ = strconv.ParseInt(read(peakFile), 10, 64)
	for line := range strings.SplitSeq(events, "\n") {
		switch key, value, _ := strings.Cut(line, " "); key {
		case "oom_kill":
			c.Kills, _ = strconv.Atoi(value)
		case "oom":
			c.limitOOMs, _ = strconv.Atoi(value)
		}
	}
	return c
}

// Container returns the counters of the container that this process runs in.
func Container() Counters { return Read(containerDir()) }

// containerDir is found once, because each step reads the counters.
var containerDir = sync.OnceValue(func() string {
	if _, err := os.Stat("/sys/fs/cgroup/memory.events"); err == nil {
		return "/sys/fs/cgroup"
	}
	return "/sys/fs/cgroup/memory"
})

// Reached reports whether the peak has reached a limit.
func (c Counters) Reached(limit int64) bool { return c.Peak >= limit-slack }

// StayedBelow reports whether it is certain that the cgroup's own limit has caused no kill. With cgroup v1, that is
// unknown once the page cache has filled the limit.
func (c Counters) StayedBelow(limit int64) bool {
	if c.v2 {
		return c.limitOOMs == 0
	}
	return c.Peak > 0 && !c.Reached(limit)
}
