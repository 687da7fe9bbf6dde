package supervise

import (
	"errors"
	"strconv"
	"strings"
	"syscall"
)

// maxPIDWindow is the largest number of PIDs that are probed one by one. It is far below the kernel's smallest
// default pid_max, 32768, so this many forks cannot take the PID counter through a whole cycle.
const maxPIDWindow = 4096

// pidCounter is the state of the kernel's PID allocation at one time. The kernel allocates PIDs in ascending order, so
// two readings delimit the processes that were started between them. The zero value means that the state is unknown.
type pidCounter struct {
	last  int // the last PID that was allocated in this PID namespace
	forks int // processes and threads created on the host since boot
}

func readPIDCounter() pidCounter {
	last, errLast := strconv.Atoi(strings.TrimSpace(readFirst([]string{"/proc/sys/kernel/ns_last_pid"})))
	_, text, _ := strings.Cut(readFirst([]string{"/proc/stat"}), "\nprocesses ")
	text, _, _ = strings.Cut(text, "\n")
	forks, errForks := strconv.Atoi(text)
	if errLast != nil || errForks != nil {
		return pidCounter{}
	}
	return pidCounter{last: last, forks: forks}
}

// delimits reports whether all processes that were started between c and now have a PID in the range
// (c.last, now.last], and whether that range is small enough to probe.
func (c pidCounter) delimits(now pidCounter) bool {
	pids, forks := now.last-c.last, now.forks-c.forks
	return c.forks > 0 && pids >= 0 && pids <= maxPIDWindow && forks >= 0 && forks <= maxPIDWindow
}

// newProcesses lists at least the processes that were started after c was read, and may list their threads too. For a
// short job, that is much cheaper than Processes, whose cost grows with the number of processes on the host.
func (c pidCounter) newProcesses() ([]Proc, error) {
	now := readPIDCounter()
	if !c.delimits(now) {
		return Processes()
	}
	var pids []int
	for pid := c.last + 1; pid <= now.last; pid++ {
		if !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			pids = append(pids, pid)
		}
	}
	return readProcs(pids), nil
}
