package executor

import (
	"slices"
	"syscall"

	"github.com/moby/moby/api/types/container"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

// exitKilled is the exit code of a container whose first process received SIGKILL.
const exitKilled = 128 + int(syscall.SIGKILL)

// The oom_score_adj of a job's processes. If the host runs out of memory, the kernel prefers the highest. Each point
// counts as much as a thousandth of the host's memory.
const (
	containerOOMScore   = 300 // supervisors and services
	stepOOMScore        = 900 // steps in containers
	unreservedOOMScore  = 1000
	deploymentOOMMargin = 50 // above the supervisor
)

// oomScore returns the oom_score_adj of the attempt's steps, given that of their supervisor and the executor's usual
// one. Jobs that may exceed their reservation are killed first, and those that are unsafe to repeat last.
func (t Task) oomScore(supervisor, usual int) int {
	switch spec := t.Work.Spec; {
	case t.Work.UnreservedMemory > 0:
		return unreservedOOMScore
	case spec.Environment != "" || spec.OnNodeLoss == pipeline.NodeLossFail:
		return min(supervisor+deploymentOOMMargin, usual)
	}
	return usual
}

// reserved returns the resources that the attempt has reserved.
func (t Task) reserved() pipeline.Resources {
	r := t.Work.Spec.Resources
	r.Memory -= t.Work.UnreservedMemory
	return r
}

// oomKilled reports whether a sidecar exceeded the job's memory limit. A busy engine can miss the kernel's event and
// leave OOMKilled unset, so a SIGKILL also counts if the attempt's cgroup has reached its limit.
func (d *Docker) oomKilled(t Task, state *container.State) bool {
	if state.OOMKilled || state.ExitCode != exitKilled {
		return state.OOMKilled
	}
	memory := d.cgroups.memory(d.attemptCgroup(t.Ref))
	return memory.Kills > 0 || memory.Reached(memoryLimit(t))
}

// checkShortage makes a failure the node's if the kernel has killed a process while the job was below its limit. That
// includes a plain failure or a timeout, because the victim may have been a step's child. group is the cgroup of the
// whole attempt. If it does not exist, the supervisor's view of its own container decides.
func (c cgroups) checkShortage(t Task, o fsm.Outcome, group string) fsm.Outcome {
	if c.exists(group) {
		memory := c.memory(group) // with cgroup v1, it lacks the kills in containers
		killed := memory.Kills > 0 || o.MemoryShortage || o.Cause == fsm.CauseOOM
		o.MemoryShortage = killed && memory.StayedBelow(memoryLimit(t))
	}
	if o.Status == fsm.Passed || o.Status == fsm.Canceled || o.Cause == fsm.CauseRejected {
		o.MemoryShortage = false
	}
	if !o.MemoryShortage {
		return o
	}

	o.Steps = slices.Clone(o.Steps)
	for i := range o.Steps {
		if s := &o.Steps[i]; s.Cause == fsm.CauseOOM {
			s.Status = fsm.Errored
		}
	}
	return nodeLost(o, "the node ran out of memory: the kernel killed a process while the job was below its limit of "+
		display.Bytes(memoryLimit(t)))
}
