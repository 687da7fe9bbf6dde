package supervise

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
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
		detail = fmt.Sprintf("peak %s; %s", display.Bytes(peak), detail)
	}
	res.message = fmt.Sprintf("exceeded the memory limit of %s (%s); %s", t.MemoryLimit, detail,
		jobspec.RaiseAdvice("memory", t.Workflow != nil))
	return res
}
