package executor

// This file makes a job's limits apply to the total of its containers. They get a parent cgroup: a directory with
// the cgroupfs driver, and a slice with the systemd driver. Most attempts need none, because they have one container,
// whose own cgroup has the limits.

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	systemd "github.com/coreos/go-systemd/v22/dbus"

	"github.com/codepr/narwhal/fsm"
)

// The default parents of containers, for each driver. The attempts' cgroups are there too, because CPU weights apply
// only among siblings.
const (
	engineCgroup = "docker"
	engineSlice  = "system.slice"
)

func (d *Docker) cgroupPrefix() string { return groupName(d.cfg.Node) + "_" }

// slicePrefix returns the start of the names of this node's slices. A dash separates a slice's name from its parent's,
// so the rest of the name has dots instead.
func (d *Docker) slicePrefix() string {
	return "system-narwhal_" + strings.ReplaceAll(string(d.cfg.Node), "-", ".") + "_"
}

func (d *Docker) sliceName(ref fsm.AttemptRef) string {
	return d.slicePrefix() + strings.ReplaceAll(refName(ref), "-", ".") + ".slice"
}

// parseSliceName is the inverse of sliceName. ok is false if the slice is not that of an attempt of this node.
func (d *Docker) parseSliceName(name string) (ref fsm.AttemptRef, ok bool) {
	name, ok = strings.CutPrefix(strings.TrimSuffix(name, ".slice"), d.slicePrefix())
	tokenDot := strings.LastIndex(name, ".")
	if !ok || tokenDot < 0 {
		return ref, false
	}
	ref, err := parseRefName(name[:tokenDot] + "-" + name[tokenDot+1:])
	return ref, err == nil
}

// needsParentCgroup reports whether the attempt has several containers, or one that correctWeight must not change:
// systemd would revoke its access to devices that it does not know of, such as GPUs.
func needsParentCgroup(t Task) bool { return hasSidecars(t) || t.Work.Spec.HasHostAccess() }

// attemptCgroup returns the attempt's parent cgroup, which may not exist. It does not depend on the engine, whose
// driver may have changed since the attempt started.
func (d *Docker) attemptCgroup(ref fsm.AttemptRef) string {
	if slice := filepath.Join(engineSlice, d.sliceName(ref)); d.cgroups.exists(slice) {
		return slice
	}
	return filepath.Join(engineCgroup, d.cgroupPrefix()+refName(ref))
}

// totalLimitWarning returns the reason why attempts cannot get a parent cgroup on this engine, or 0.
func (c cgroups) totalLimitWarning(ctx context.Context, e Engine) EngineWarnings {
	switch {
	case e.CgroupDriver != "cgroupfs" && e.CgroupDriver != "systemd": // such an engine enforces no limit at all
		return 0
	case e.Rootless:
		return noTotalLimitRootless
	case !c.canCreateParents(e):
		return noTotalLimit
	case e.CgroupDriver == "systemd" && withSystemd(ctx, func(context.Context, *systemd.Conn) error { return nil }) != nil:
		return noTotalLimit
	}
	return 0
}

// canCreateParents reports whether this process has the access that the engine's driver needs for a parent cgroup.
func (c cgroups) canCreateParents(e Engine) bool {
	if e.CgroupDriver == "systemd" {
		return !e.Rootless && c.v2 && c.exists(engineSlice)
	}
	return e.CgroupDriver == "cgroupfs" && len(c.roots) > 0
}

// createCgroup creates a parent cgroup for an attempt's containers, and returns the engine's name for it. It returns ""
// if that is not possible. The limits then apply to each container separately.
func (d *Docker) createCgroup(ctx context.Context, s *attemptSetup) (string, error) {
	if !needsParentCgroup(s.t) || !d.cgroups.canCreateParents(s.engine) {
		return "", nil
	}
	ref, cpus, spec := s.t.Ref, d.cpuCapacity(s.engine), s.t.Work.Spec
	jobLimits := limits{cpu: cpus.limit(spec), shares: cpus.shares(spec), memory: memoryLimit(s.t), pids: d.cfg.Pids}
	if s.engine.CgroupDriver == "cgroupfs" {
		group := d.attemptCgroup(ref)
		return "/" + group, d.cgroups.create(group, jobLimits)
	}
	err := startSlice(ctx, d.sliceName(ref), "narwhal attempt "+ref.String(), jobLimits)
	if err == nil {
		return d.sliceName(ref), nil
	}
	if ctx.Err() != nil {
		return "", err
	}
	d.log.Warn("cannot create a slice; the limits apply to each container separately", "attempt", ref.String(), "error", err)
	s.t.logf(d.cfg.LogLimit, "the job's limits apply to each of its containers separately: %v", err)
	return "", nil
}

// applyLimits sets the non-zero limits of an attempt's or a container's cgroup.
func (d *Docker) applyLimits(ctx context.Context, group string, l limits) error {
	if filepath.Dir(group) == engineSlice {
		return setUnitLimits(ctx, filepath.Base(group), l)
	}
	return d.cgroups.apply(group, l)
}

// correctWeight sets the CPU weight of the job's container if it has no parent cgroup. With cgroup v2, the runtime
// derives the weight from the container's shares, by a formula that differs between its versions.
func (r *dockerRun) correctWeight(ctx context.Context, cpus cpuCapacity) {
	d, spec := r.d, r.t.Work.Spec
	if !d.cgroups.v2 || spec == nil || needsParentCgroup(r.t) {
		return
	}
	// Include the memory limit. runc 1.1 disables swap without telling systemd, so any change would enable it again.
	own := limits{shares: cpus.shares(spec), memory: memoryLimit(r.t)}
	for _, group := range []string{filepath.Join(engineSlice, "docker-"+r.id+".scope"), filepath.Join(engineCgroup, r.id)} {
		if !d.cgroups.exists(group) {
			continue
		}
		if err := d.applyLimits(ctx, group, own); err != nil { // it may have exited
			d.log.Debug("cannot set the CPU weight", "attempt", r.t.Ref.String(), "error", err)
		}
	}
}

// removeCgroup removes the attempt's parent cgroup, if it has one.
func (d *Docker) removeCgroup(ctx context.Context, ref fsm.AttemptRef) error {
	group := d.attemptCgroup(ref)
	if filepath.Dir(group) == engineSlice {
		return stopSlice(ctx, filepath.Base(group))
	}
	return removeGroups(d.cgroups.removableDirs(group))
}

// sweepCgroups removes the cgroups of this node's attempts, except those for which keep returns true.
func (d *Docker) sweepCgroups(ctx context.Context, keep func(fsm.AttemptRef) bool) error {
	errs := []error{
		d.cgroups.sweepPrefix(engineCgroup, d.cgroupPrefix(), keep),
		d.cgroups.sweep(groupName(d.cfg.Node), keep), // where older releases created them
	}
	for _, dir := range d.cgroups.dirs(engineSlice) {
		units, _ := os.ReadDir(dir) // it is missing without systemd
		for _, unit := range units {
			if ref, ok := d.parseSliceName(unit.Name()); ok && !keep(ref) {
				errs = append(errs, stopSlice(ctx, unit.Name()))
			}
		}
	}
	return errors.Join(errs...)
}

var errHostStopping = errors.New("the host is shutting down")

// checkShutdown returns errHostStopping if a shutdown may have ended an attempt in a slice. systemd stops the slice,
// possibly before narwhal, and its SIGTERM makes a step fail or even exit with 0. DefaultDependencies=no does not prevent
// that: a transient slice keeps the dependencies with which systemd first loaded it.
//
// The caller reports no outcome, because the leader could place the next attempt on this host. The attempt counts as
// lost once the node is gone, or after the reboot.
func (d *Docker) checkShutdown(ctx context.Context, t Task) error {
	if !needsParentCgroup(t) || !d.cgroups.v2 || !d.cgroups.exists(engineSlice) { // the attempt's slice may be gone already
		return nil
	}
	stopping, err := hostIsStopping(ctx)
	if err != nil {
		d.log.Debug("cannot find out whether the host is shutting down", "attempt", t.Ref.String(), "error", err)
	}
	if stopping {
		return errHostStopping
	}
	return ctx.Err()
}
