package executor

import (
	"syscall"

	"github.com/docker/docker/api/types/container"
)

// exitKilled is the exit code of a container whose first process received SIGKILL.
const exitKilled = 128 + int(syscall.SIGKILL)

// oomSlack is how far a cgroup's peak can be below its limit after an OOM kill: the refused allocation is not counted.
const oomSlack = 2 << 20

// oomKilled reports whether a sidecar exceeded the job's memory limit. A busy engine can miss the kernel's event and
// leave OOMKilled unset, so a SIGKILL also counts if the attempt's cgroup has reached its limit.
func (d *Docker) oomKilled(t Task, state *container.State) bool {
	if state.OOMKilled || state.ExitCode != exitKilled {
		return state.OOMKilled
	}
	peak, kills := d.cgroups.usage(d.attemptCgroup(t.Ref))
	return kills > 0 || peak >= memoryLimit(t)-oomSlack
}
