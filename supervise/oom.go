package supervise

import (
	"fmt"
	"slices"
	"sync"
	"syscall"

	"github.com/codepr/narwhal/fsm"
)

// oomTracker attributes OOM kills to commands. The kernel only counts the kills in the whole container, so if other
// processes run at the same time as a command, the victim must be inferred.
type oomTracker struct {
	mu         sync.Mutex
	running    map[*trackedCommand]bool
	attributed int // number of kills that were attributed to a command
}

func newOOMTracker() *oomTracker { return &oomTracker{running: make(map[*trackedCommand]bool)} }

// trackedCommand is a running command.
type trackedCommand struct {
	kills, attributed int  // the counters when the command started
	shared            bool // other processes ran at the same time
}

// trackOOM registers a command that is about to start. It returns nil if the job has no memory limit.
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

// hasBackgroundProcesses reports whether an earlier step left processes running.
func (h *execHost) hasBackgroundProcesses() bool {
	h.mu.Lock()
	left := slices.ContainsFunc(h.sessions, groupExists)
	h.mu.Unlock()
	if left || !h.inContainer() { // outside a container, the process list includes unrelated processes
		return left
	}
	others, err := Processes()
	return err != nil || len(others) > 0
}

// attributeOOM unregisters a finished command. If the command failed and an OOM kill happened while it ran, it
// returns the result with an updated cause or message.
func (h *execHost) attributeOOM(cmd *trackedCommand, res exitResult) exitResult {
	if cmd == nil {
		return res
	}
	tracker := h.oom
	tracker.mu.Lock()
	defer tracker.mu.Unlock()
	delete(tracker.running, cmd)
	if res.cause != fsm.CauseFailure {
		return res
	}

	peak, kills := h.memory()
	if kills <= cmd.kills {
		return res
	}

	switch {
	case !cmd.shared, res.exitCode == 128+int(syscall.SIGKILL), res.usage.peak > h.task.MemoryBytes/2 && h.task.MemoryBytes > 0:
		// The command is the victim if it ran alone, if it died of SIGKILL, or if its largest process used more than
		// half of the limit.
		tracker.attributed = min(tracker.attributed+kills-cmd.kills, kills)
		return h.task.oomResult(res, peak)
	case kills-cmd.kills > tracker.attributed-cmd.attributed:
		res.message += fmt.Sprintf("; a process of the job was killed for exceeding the memory limit of %s, "+
			"but it may not have belonged to this step", h.task.MemoryLimit)
	}
	return res
}
