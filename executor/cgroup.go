package executor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/cgroupmem"
	"github.com/codepr/narwhal/supervise"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	cpuPeriod  = 100_000 // microseconds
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

// weight returns the CPU weight in the unit of cgroup v2, whose default of 100 corresponds to about 1000 shares.
func (l limits) weight() int64 { return min(max(l.shares/10, 1), 10_000) }

// controllers lists the controllers that enforce limits.
var controllers = []string{"memory", "cpu", "pids"}

func detectCgroups() cgroups {
	var stat unix.Statfs_t
	if err := unix.Statfs(cgroupRoot, &stat); err != nil {
		return cgroups{}
	}
	if stat.Type == unix.CGROUP2_SUPER_MAGIC {
		if !hasControllers(cgroupRoot) || isOccupied(cgroupRoot) {
			return cgroups{v2: true}
		}
		return unifiedCgroups(cgroupRoot)
	}
	c := cgroups{roots: make(map[string]string)}
	for _, controller := range controllers {
		if root := filepath.Join(cgroupRoot, controller); unix.Access(root, unix.W_OK) == nil {
			c.roots[controller] = root
		}
	}
	return c
}

// unifiedCgroups returns the subtree of cgroup v2 at dir.
func unifiedCgroups(dir string) cgroups {
	c := cgroups{v2: true, roots: make(map[string]string)}
	for _, controller := range controllers {
		c.roots[controller] = dir
	}
	return c
}

// hasControllers reports whether this process may create cgroups with all controllers in dir (cgroup v2).
func hasControllers(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	missing := func(controller string) bool { return !slices.Contains(strings.Fields(string(text)), controller) }
	return err == nil && !slices.ContainsFunc(controllers, missing) && unix.Access(dir, unix.W_OK) == nil
}

// isOccupied reports whether processes in dir keep it from enabling controllers, as in the root of a container's cgroup
// namespace. The host's root, which has no cgroup.type, is exempt from that rule of cgroup v2.
func isOccupied(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "cgroup.type"))
	pids, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	return err == nil && len(pids) > 0
}

// exists reports whether a cgroup exists in a writable hierarchy.
func (c cgroups) exists(group string) bool {
	return slices.ContainsFunc(c.dirs(group), func(dir string) bool { return unix.Access(dir, unix.F_OK) == nil })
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
	dir := c.roots["memory"]
	for name := range strings.SplitSeq(group, "/") {
		if err := enableControllers(dir); err != nil {
			return err
		}
		dir = filepath.Join(dir, name)
	}
	return nil
}

// enableControllers makes the controllers available to the children of dir.
func enableControllers(dir string) error {
	return os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+"+strings.Join(controllers, " +")), 0)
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
		add(l.shares, groupSetting{"cpu", "cpu.weight", strconv.FormatInt(l.weight(), 10), false})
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

// memory returns the memory counters of a cgroup.
func (c cgroups) memory(group string) cgroupmem.Counters {
	return cgroupmem.Read(filepath.Join(c.roots["memory"], group))
}

// addUsage raises the measurements in o to those of a cgroup, if it exists.
func (c cgroups) addUsage(o *fsm.Outcome, group string) {
	peak := c.memory(group).Peak
	stat, _ := os.ReadFile(filepath.Join(c.roots["cpu"], group, "cpu.stat"))
	o.PeakMemory, o.Throttled = max(o.PeakMemory, peak), max(o.Throttled, supervise.ThrottledTime(string(stat)))
}

func groupName(node fsm.NodeID) string { return "narwhal-" + string(node) }
