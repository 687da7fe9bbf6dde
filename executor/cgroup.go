package executor

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	cpuPeriod  = 100_000 // microseconds
	// cgroupEmptyTimeout is how long killed processes have to leave their cgroup.
	cgroupEmptyTimeout = 2 * time.Second
)

// cgroups describes the host's cgroup hierarchies in which this process may create groups.
type cgroups struct {
	v2    bool
	roots map[string]string // by controller; all the same in cgroup v2; empty if none is writable
}

// limits apply to the total of all processes in a cgroup. 0 means no limit.
type limits struct {
	cpu    int64 // milli-CPU
	shares int64 // CPU weight in the unit of cgroup v1
	memory int64 // bytes
	pids   int64
}

func detectCgroups() cgroups {
	var stat unix.Statfs_t
	if err := unix.Statfs(cgroupRoot, &stat); err != nil {
		return cgroups{}
	}
	c := cgroups{v2: stat.Type == unix.CGROUP2_SUPER_MAGIC, roots: make(map[string]string)}
	for _, controller := range []string{"memory", "cpu", "pids"} {
		root := cgroupRoot
		if !c.v2 {
			root = filepath.Join(cgroupRoot, controller)
		}
		if unix.Access(root, unix.W_OK) == nil {
			c.roots[controller] = root
		}
	}
	return c
}

// dirs returns a cgroup's directories, one for each hierarchy.
func (c cgroups) dirs(group string) []string {
	var list []string
	for _, root := range c.roots {
		if dir := filepath.Join(root, group); !slices.Contains(list, dir) {
			list = append(list, dir)
		}
	}
	slices.Sort(list)
	return list
}

// removableDirs is like dirs, but includes the other hierarchies of cgroup v1. The engine creates a container's parent
// cgroup in all of them.
func (c cgroups) removableDirs(group string) []string {
	list := c.dirs(group)
	if c.v2 || len(list) == 0 {
		return list
	}
	hierarchies, _ := os.ReadDir(cgroupRoot) // without it, only empty cgroups remain
	for _, h := range hierarchies {
		if root := filepath.Join(cgroupRoot, h.Name()); h.IsDir() && unix.Access(root, unix.W_OK) == nil {
			if dir := filepath.Join(root, group); !slices.Contains(list, dir) {
				list = append(list, dir)
			}
		}
	}
	return list
}

// create creates a cgroup with limits. It skips a limit whose controller is not available.
func (c cgroups) create(group string, l limits) error {
	for _, dir := range c.dirs(group) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("create cgroup: %w", err)
		}
	}
	if c.v2 {
		if err := c.delegate(group); err != nil {
			return fmt.Errorf("create cgroup: %w", err)
		}
	}
	return c.apply(group, l)
}

// apply sets the non-zero limits of an existing cgroup.
func (c cgroups) apply(group string, l limits) error {
	for _, s := range c.settings(l) {
		root, ok := c.roots[s.controller]
		if !ok {
			continue
		}
		err := os.WriteFile(filepath.Join(root, group, s.file), []byte(s.value), 0)
		missing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
		if err != nil && !(s.optional && missing) {
			return fmt.Errorf("set cgroup limit: %w", err)
		}
	}
	return nil
}

// delegate enables the controllers in all ancestors of group (cgroup v2).
func (c cgroups) delegate(group string) error {
	dir := cgroupRoot
	for _, name := range strings.Split(filepath.Dir(group), "/") {
		for _, controller := range []string{"+memory", "+cpu", "+pids"} {
			if err := os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte(controller), 0); err != nil {
				return err
			}
		}
		dir = filepath.Join(dir, name)
	}
	for _, controller := range []string{"+memory", "+cpu", "+pids"} {
		if err := os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte(controller), 0); err != nil {
			return err
		}
	}
	return nil
}

type groupSetting struct {
	controller, file, value string
	optional                bool // the file may not exist, as without swap accounting
}

func (c cgroups) settings(l limits) []groupSetting {
	quota, memory, pids := strconv.FormatInt(l.cpu*cpuPeriod/1000, 10), strconv.FormatInt(l.memory, 10), strconv.FormatInt(l.pids, 10)
	var list []groupSetting
	add := func(want int64, s ...groupSetting) {
		if want > 0 {
			list = append(list, s...)
		}
	}
	if c.v2 {
		add(l.memory, groupSetting{"memory", "memory.max", memory, false}, groupSetting{"memory", "memory.swap.max", "0", true})
		add(l.cpu, groupSetting{"cpu", "cpu.max", quota + " " + strconv.Itoa(cpuPeriod), false})
		weight := min(max(l.shares*100/1024, 1), 10_000) // the defaults are 100 and 1024
		add(l.shares, groupSetting{"cpu", "cpu.weight", strconv.FormatInt(weight, 10), false})
	} else {
		add(l.shares, groupSetting{"cpu", "cpu.shares", strconv.FormatInt(l.shares, 10), false})
		add(l.memory, groupSetting{"memory", "memory.limit_in_bytes", memory, false},
			groupSetting{"memory", "memory.memsw.limit_in_bytes", memory, true})
		add(l.cpu, groupSetting{"cpu", "cpu.cfs_period_us", strconv.Itoa(cpuPeriod), false},
			groupSetting{"cpu", "cpu.cfs_quota_us", quota, false})
	}
	add(l.pids, groupSetting{"pids", "pids.max", pids, false})
	return list
}

// usage returns the cgroup's peak memory use in bytes and its number of OOM kills.
func (c cgroups) usage(group string) (peak int64, oomKills int) {
	dir := filepath.Join(c.roots["memory"], group)
	peakFile, eventFile := "memory.max_usage_in_bytes", "memory.oom_control"
	if c.v2 {
		peakFile, eventFile = "memory.peak", "memory.events"
	}
	if data, err := os.ReadFile(filepath.Join(dir, peakFile)); err == nil {
		peak, _ = strconv.ParseInt(string(bytes.TrimSpace(data)), 10, 64)
	}
	data, err := os.ReadFile(filepath.Join(dir, eventFile))
	if err != nil {
		return peak, 0
	}
	for line := range strings.Lines(string(data)) {
		if text, ok := strings.CutPrefix(line, "oom_kill "); ok {
			oomKills, _ = strconv.Atoi(strings.TrimSpace(text))
		}
	}
	return peak, oomKills
}

// addUsage raises the measurements in o to those of a cgroup, if it exists.
func (c cgroups) addUsage(o *fsm.Outcome, group string) {
	peak, _ := c.usage(group)
	stat, _ := os.ReadFile(filepath.Join(c.roots["cpu"], group, "cpu.stat"))
	o.PeakMemory, o.Throttled = max(o.PeakMemory, peak), max(o.Throttled, supervise.ThrottledTime(string(stat)))
}

// remove kills the processes in a cgroup and deletes it.
func (c cgroups) remove(group string) error { return removeGroups(c.dirs(group)) }

func removeGroups(dirs []string) error {
	var errs []error
	for _, dir := range dirs {
		if err := removeGroup(dir); err != nil {
			errs = append(errs, fmt.Errorf("remove cgroup: %w", err))
		}
	}
	return errors.Join(errs...)
}

func removeGroup(dir string) error {
	if syscall.Rmdir(dir) == nil { // the usual case: it has no processes and no child groups
		return nil
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if entry.IsDir() {
			if err := removeGroup(filepath.Join(dir, entry.Name())); err != nil {
				return err
			}
		}
	}
	// Poll, because not every kernel version can notify when a cgroup becomes empty.
	for deadline := time.Now().Add(cgroupEmptyTimeout); ; time.Sleep(2 * time.Millisecond) {
		killGroup(dir)
		err := os.Remove(dir)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if !errors.Is(err, syscall.EBUSY) || time.Now().After(deadline) {
			return err
		}
	}
}

func killGroup(dir string) {
	for _, pid := range groupMembers(dir) {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

// groupMembers returns the PIDs in a cgroup, except those of init and this process.
func groupMembers(dir string) (pids []int) {
	data, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	if err != nil {
		return nil
	}
	for text := range strings.FieldsSeq(string(data)) {
		if pid, err := strconv.Atoi(text); err == nil && pid > 1 && pid != os.Getpid() {
			pids = append(pids, pid)
		}
	}
	return pids
}

// sweep removes the cgroups under parent for which keep returns false. It also removes parent if that leaves it
// empty.
func (c cgroups) sweep(parent string, keep func(fsm.AttemptRef) bool) error {
	err := c.sweepPrefix(parent, "", keep)
	for _, dir := range c.removableDirs(parent) {
		_ = os.Remove(dir) // fails if a cgroup remains
	}
	return err
}

// sweepPrefix removes the cgroups under parent whose names start with prefix, unless keep returns true for the attempt
// that the rest of the name refers to.
func (c cgroups) sweepPrefix(parent, prefix string, keep func(fsm.AttemptRef) bool) error {
	var errs []error
	for _, dir := range c.removableDirs(parent) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			continue // parent does not exist
		}
		for _, entry := range entries {
			name, ok := strings.CutPrefix(entry.Name(), prefix)
			if !ok || !entry.IsDir() {
				continue
			}
			if ref, err := parseRefName(name); err != nil || !keep(ref) {
				errs = append(errs, removeGroup(filepath.Join(dir, entry.Name())))
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("sweep cgroups: %w", err)
	}
	return nil
}

func groupName(node fsm.NodeID) string { return "narwhal-" + string(node) }
