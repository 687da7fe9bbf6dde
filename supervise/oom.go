package supervise

import (
	"fmt"
	"slices"
	"sync"
	"syscall"

	"github.com/codepr/narwhal/fsm"
)

// crowd tells whose process was killed for want of memory. The kernel only counts those
// that were, in all of the container: where something else runs beside a command, which
// it was has to be told by other signs.
type oomTracker struct {
	mu         sync.Mutex
	running    map[*trackedCommand]bool
	attributed int // kills of which it is known whose they were
}

func newOOMTracker() *oomTracker { return &oomTracker{running: make(map[*trackedCommand]bool)} }

// guest is a command while it runs.
type trackedCommand struct {
	kills, attributed int  // when it began
	shared            bool // something else has run meanwhile
}

// enter is for a command that begins.
func (h *execHost) trackOOM() *trackedCommand {
	if h.task.MemoryLimit == "" {
		return nil
	}
	background := h.hasBackgroundProcesses()
	_, kills := h.memory()
	tracker := h.oom
	tracker.mu.Lock()
	defer tracker.mu.Unlock()
	cmd := &trackedCommand{kills: kills, attributed: tracker.attributed, shared: background || len(tracker.running) > 0}
	for other := range tracker.running {
		other.shared = true
	}
	tracker.running[cmd] = true
	return cmd
}

// crowded reports whether something of the job runs that an earlier step has left.
func (h *execHost) hasBackgroundProcesses() bool {
	h.mu.Lock()
	left := slices.ContainsFunc(h.sessions, groupExists)
	h.mu.Unlock()
	if left || !h.inContainer() { // a machine always has other processes
		return left
	}
	others, err := Processes()
	return err != nil || len(others) > 0
}

// leave is for a command that has ended so.
func (h *execHost) attributeOOM(cmd *trackedCommand, res exitResult) exitResult {
	if cmd == nil {
		return res
	}
	tracker := h.oom
	tracker.mu.Lock()
	defer tracker.mu.Unlock()
	delete(tracker.running, cmd)
	peak, kills := h.memory()
	if res.cause != fsm.CauseFailure || kills <= cmd.kills {
		return res
	}
	switch {
	case !cmd.shared, res.exitCode == 128+int(syscall.SIGKILL), res.usage.peak > h.task.MemoryBytes/2 && h.task.MemoryBytes > 0:
		// It had nobody beside it, or it was killed itself, or the largest of its
		// processes was larger than all others together.
		tracker.attributed = min(tracker.attributed+kills-cmd.kills, kills)
		return oomResult(res, h.task.MemoryLimit, peak)
	case kills-cmd.kills > tracker.attributed-cmd.attributed:
		res.message += fmt.Sprintf("; meanwhile a process of the job was killed for going beyond the memory limit of %s, and whether it was this step's can't be told", h.task.MemoryLimit)
	}
	return res
}
