package supervise

import (
	"strconv"
	"strings"
	"time"
)

// cpuStatFiles are the paths at which a container sees its own cpu.stat, for cgroup v2 and v1.
var cpuStatFiles = []string{"/sys/fs/cgroup/cpu.stat", "/sys/fs/cgroup/cpu/cpu.stat"}

// throttledTime returns how long this container's CPU limit has delayed its processes.
func throttledTime() time.Duration { return ThrottledTime(readFirst(cpuStatFiles)) }

// ThrottledTime returns the throttled time, summed over all cores, in the text of a cgroup's cpu.stat. It returns 0 if
// the text has none.
func ThrottledTime(cpuStat string) time.Duration {
	for line := range strings.Lines(cpuStat) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, _ := strconv.ParseInt(value, 10, 64)
		switch key {
		case "throttled_usec": // cgroup v2
			return time.Duration(n) * time.Microsecond
		case "throttled_time": // cgroup v1
			return time.Duration(n)
		}
	}
	return 0
}

// throttledTime returns the sum of the step containers' throttled times.
func (s *stepContainers) throttledTime() (sum time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.throttled {
		sum += d
	}
	return sum
}
