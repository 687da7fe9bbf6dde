package supervise

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// usage is the resource usage of a set of processes.
type usage struct {
	cpu  time.Duration // user and system
	peak int64         // bytes, of the largest process; 0 if not above the supervisor's peak
}

func (u *usage) add(more usage) {
	u.cpu += more.cpu
	u.peak = max(u.peak, more.peak)
}

// Paths at which a container sees its own cgroup files, for cgroup v2 and v1.
var (
	killFiles = []string{"/sys/fs/cgroup/memory.events", "/sys/fs/cgroup/memory/memory.oom_control"}
	peakFiles = []string{"/sys/fs/cgroup/memory.peak", "/sys/fs/cgroup/memory/memory.max_usage_in_bytes"}
)

// oomKills returns the number of OOM kills in this container. The engine reports them too, but sometimes only after
// the container has exited.
func oomKills() int {
	for line := range strings.Lines(readFirst(killFiles)) {
		if text, ok := strings.CutPrefix(line, "oom_kill "); ok {
			n, _ := strconv.Atoi(strings.TrimSpace(text))
			return n
		}
	}
	return 0
}

// peakMemory returns this container's peak memory use in bytes, or 0 if the kernel does not report it.
func peakMemory() int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(readFirst(peakFiles)), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// ownPeak returns this process's peak resident memory since exec, in bytes.
func ownPeak() int64 {
	for line := range strings.Lines(readFirst([]string{"/proc/self/status"})) {
		if text, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(text), "kB")), 10, 64)
			return n << 10
		}
	}
	return 0
}

// readFirst returns the contents of the first readable file in paths.
func readFirst(paths []string) string {
	for _, path := range paths {
		if data, err := os.ReadFile(path); err == nil {
			return string(data)
		}
	}
	return ""
}

// oomResult marks a step's result as an OOM kill.
func (t *Task) oomResult(res exitResult, peak int64) exitResult {
	res.cause = fsm.CauseOOM
	detail := res.message
	if peak > 0 {
		detail = fmt.Sprintf("peak %.1f MiB; %s", float64(peak)/(1<<20), detail)
	}
	res.message = fmt.Sprintf("exceeded the memory limit of %s (%s); %s", t.MemoryLimit, detail,
		jobspec.RaiseAdvice("memory", t.Workflow != nil))
	return res
}
