package executor

import (
	"errors"
	"path/filepath"

	"github.com/codepr/narwhal/fsm"
)

// engineCgroup is the default parent of containers with the cgroupfs driver. The attempts' cgroups are there too,
// because CPU weights apply only among siblings.
const engineCgroup = "docker"

func (d *Docker) cgroupPrefix() string { return groupName(d.cfg.Node) + "_" }

func (d *Docker) attemptCgroup(ref fsm.AttemptRef) string {
	return filepath.Join(engineCgroup, d.cgroupPrefix()+refName(ref))
}

// createsCgroups reports whether attempts with sidecars get a parent cgroup. They do not if the engine uses the systemd
// cgroup driver or no cgroup is writable. The limits then apply to each container separately.
func (d *Docker) createsCgroups(engine Engine) bool {
	return engine.CgroupDriver == "cgroupfs" && len(d.cgroups.roots) > 0
}

// createCgroup creates a parent cgroup for an attempt's containers, so that the job's limits apply to their total.
// It returns "" if that is not possible.
func (d *Docker) createCgroup(s *attemptSetup) (string, error) {
	if !d.createsCgroups(s.engine) {
		return "", nil
	}
	group, cpus, spec := d.attemptCgroup(s.t.Ref), d.cpuCapacity(s.engine), s.t.Work.Spec
	jobLimits := limits{cpu: cpus.limit(spec), shares: cpus.shares(spec), memory: memoryLimit(s.t), pids: d.cfg.Pids}
	if err := d.cgroups.create(group, jobLimits); err != nil {
		return "", err
	}
	return "/" + group, nil
}

// sweepCgroups removes the cgroups of this node's attempts, except those for which keep returns true.
func (d *Docker) sweepCgroups(keep func(fsm.AttemptRef) bool) error {
	return errors.Join(
		d.cgroups.sweepPrefix(engineCgroup, d.cgroupPrefix(), keep),
		d.cgroups.sweep(groupName(d.cfg.Node), keep), // where older releases created them
	)
}
