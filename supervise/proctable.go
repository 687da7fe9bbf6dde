package supervise

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Proc is a process on this host.
type Proc struct {
	Pid, Group, Session int
	Start               uint64 // clock ticks since boot
	zombie              bool
}

// Processes lists the host's processes, except kernel threads, zombies and this process.
func Processes() ([]Proc, error) {
	names, err := readNames("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var pids []int
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			pids = append(pids, pid)
		}
	}
	return readProcs(pids), nil
}

// readProcs returns the processes with the given PIDs, except kernel threads, zombies and this process.
func readProcs(pids []int) (procs []Proc) {
	self := os.Getpid()
	for _, pid := range pids {
		if p, ok := readProc(pid); ok && pid != self && p.Session != 0 && !p.zombie {
			procs = append(procs, p)
		}
	}
	return procs
}

func readNames(dir string) ([]string, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return f.Readdirnames(-1)
}

// readProc reads /proc/PID/stat. ok is false if the process does not exist.
func readProc(pid int) (p Proc, ok bool) {
	data, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return p, false
	}
	// The command name is in parentheses and may contain any character, including parentheses.
	fields := strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:]))
	if len(fields) < 20 {
		return p, false
	}
	group, err1 := strconv.Atoi(fields[2])
	session, err2 := strconv.Atoi(fields[3])
	start, err3 := strconv.ParseUint(fields[19], 10, 64)
	p = Proc{Pid: pid, Group: group, Session: session, Start: start, zombie: fields[0] == "Z" || fields[0] == "X"}
	return p, err1 == nil && err2 == nil && err3 == nil
}

// Kill sends SIGKILL to the process, unless its PID has been reused.
func (p Proc) Kill() {
	if current, ok := readProc(p.Pid); ok && current.Start == p.Start {
		_ = syscall.Kill(p.Pid, syscall.SIGKILL)
	}
}

// KillAll kills every process that match selects. It rescans to catch processes that fork in the meantime, and
// returns the number killed.
func KillAll(match func(Proc) bool) (killed int, err error) { return killListed(Processes, match) }

// killListed is like KillAll, for the processes that list returns.
func killListed(list func() ([]Proc, error), match func(Proc) bool) (killed int, err error) {
	seen := make(map[Proc]bool)
	for range 10 {
		procs, err := list()
		if err != nil {
			return killed, err
		}
		found := false
		for _, p := range procs {
			if !seen[p] && match(p) {
				p.Kill()
				seen[p], found = true, true
			}
		}
		if !found {
			break
		}
	}
	return len(seen), nil
}

// MatchEnv matches the processes whose environment contains all entries of marks.
func MatchEnv(marks []string) func(Proc) bool {
	return func(p Proc) bool {
		environ := p.Environ()
		for _, mark := range marks {
			if !slices.Contains(environ, mark) {
				return false
			}
		}
		return len(environ) > 0
	}
}

// MatchSessions matches the processes in the sessions that the journal records name. It ignores records from before
// the last reboot.
func MatchSessions(records []Record) func(Proc) bool {
	sessions := make(map[int]uint64)
	for _, r := range records {
		if r.Kind == RecordProcess && r.Pid > 1 && r.Boot == bootID() && r.Boot != "" {
			sessions[r.Pid] = r.Start
		}
	}
	return func(p Proc) bool {
		start, ok := sessions[p.Session]
		if !ok || p.Start < start {
			return false
		}
		// A PID is not reused while a session with that ID exists. If the leader's PID belongs to a different
		// process, the recorded session has ended.
		leader, alive := readProc(p.Session)
		return !alive || leader.Start == start
	}
}

// BootID returns the kernel's identifier for the current boot, or "" if it is not available.
func BootID() string { return bootID() }

var bootID = sync.OnceValue(func() string {
	data, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(data))
})

// killOthers kills all other processes in the container. This process must be the container's first. It returns when
// none is left, or after drainTimeout, because it may not have permission to kill them all.
func killOthers() {
	for until := time.Now().Add(drainTimeout); time.Now().Before(until); time.Sleep(time.Millisecond) {
		if err := syscall.Kill(-1, syscall.SIGKILL); err != nil {
			return
		}
	}
}
