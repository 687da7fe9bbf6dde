package runner

// This file finds out whether the host is about to run out of file descriptors or processes. It requires some to be left,
// because those of a failed job are free again when narwhal looks. A limit that cannot be read counts as none.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
)

// spareResources is the number of file descriptors, and of processes and threads, that a host needs for one more job.
const spareResources = 32

// checkLimitsAfter corrects the outcome of a job that may have failed because of its host's limits. A job that reaches a
// limit by itself stays failed, because its processes have ended.
func (r *Runner) checkLimitsAfter(o *fsm.Outcome) {
	isSuspect := o.Status == fsm.Errored || o.Status == fsm.Failed && o.Cause == fsm.CauseFailure
	if r.cfg.Probe == nil || !isSuspect || o.Cause == fsm.CauseNodeLost {
		return
	}

	if err := probeLimits(); err != nil {
		o.Status, o.Cause = fsm.Errored, fsm.CauseNodeLost
		o.Message = appendMessage(o.Message, "on its host, "+err.Error())
		r.health.record(err)
	}
}

func probeLimits() error {
	if err := probeDescriptors(); err != nil {
		return err
	}

	if uid := os.Getuid(); uid != 0 { // the limit does not apply to root
		if err := probeUserProcesses(uid, softLimit(unix.RLIMIT_NPROC)); err != nil {
			return err
		}
	}

	own, _ := os.ReadFile("/proc/self/cgroup")
	return probeCgroupProcesses("/sys/fs/cgroup", string(own))
}

func softLimit(resource int) uint64 {
	var limit unix.Rlimit
	if err := unix.Getrlimit(resource, &limit); err != nil {
		return unix.RLIM_INFINITY
	}
	return limit.Cur
}

// lacksDescriptors reports whether an operation has failed only because too many files were open.
func lacksDescriptors(err error) bool {
	return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE)
}

func probeDescriptors() error {
	open, err := os.ReadDir("/proc/self/fd")
	limit := softLimit(unix.RLIMIT_NOFILE)

	switch {
	case errors.Is(err, unix.ENFILE):
		return errors.New("the system has too many open files; raise fs.file-max")
	case errors.Is(err, unix.EMFILE), uint64(len(open))+spareResources > limit:
		return fmt.Errorf("narwhal is near its limit of %d open files; raise LimitNOFILE or ulimit -n", limit)
	}
	return nil
}

func probeUserProcesses(uid int, limit uint64) error {
	entries, _ := os.ReadDir("/proc")

	var threads uint64
	for _, e := range entries {
		if _, err := strconv.Atoi(e.Name()); err != nil {
			continue
		}

		var task unix.Stat_t
		if unix.Stat(filepath.Join("/proc", e.Name(), "task"), &task) == nil && int(task.Uid) == uid && task.Nlink > 2 {
			threads += uint64(task.Nlink - 2) // the directory has a subdirectory for each thread
		}
	}

	if threads+spareResources > limit {
		return fmt.Errorf("narwhal's user is near its limit of %d processes and threads; raise LimitNPROC or ulimit -u", limit)
	}
	return nil
}

// probeCgroupProcesses checks this process's cgroup and its ancestors. own is the text of /proc/self/cgroup.
func probeCgroupProcesses(root, own string) error {
	for line := range strings.Lines(own) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(rest, ":")
		if controller != "" && controller != "pids" { // cgroup v2 names none
			continue
		}

		top := filepath.Join(root, controller)
		for dir := filepath.Join(top, group); strings.HasPrefix(dir, top); dir = filepath.Dir(dir) {
			limit, isLimited := readNumber(filepath.Join(dir, "pids.max"))
			used, isKnown := readNumber(filepath.Join(dir, "pids.current"))
			if isLimited && isKnown && used+spareResources > limit {
				return fmt.Errorf("narwhal's cgroup is near its limit of %d processes and threads; raise TasksMax or %s",
					limit, filepath.Join(dir, "pids.max"))
			}
		}
	}
	return nil
}

func readNumber(path string) (n uint64, ok bool) {
	text, err := os.ReadFile(path)
	if err == nil {
		n, err = strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	}
	return n, err == nil
}
