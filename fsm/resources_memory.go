package fsm

// This file chooses the memory limit and the memory reservation of a job with automatic memory.
//
// Node.js and the JVM size their heap from the limit, so a job that has passed can fail under a lower limit that is
// still far above its peak. Measurements therefore lower only the reservation. The limits on a node can then add up to
// more than it has, and a job that the kernel kills for that reason runs again with its whole limit reserved.

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// Apply uses these values, so changing one needs a state version.
const (
	maxShortageReruns = 3
	heapDivisor       = 4 // by default, the JVM's heap gets a quarter of the limit or of the host's memory
)

// autoMemory returns the memory reservation and Job.MemoryLimit for the next attempt of a job.
func (tx *txn) autoMemory(j *Job, used recordedUsage, capacities []pipeline.Resources) (reserved, limit int64) {
	reserved = cmp.Or(used.peak.Memory, j.Spec.Resources.Memory)
	for i := range j.Attempts { // other builds may have replaced this job's samples
		if a := &j.Attempts[i]; a.Cause == CauseOOM && a.Resources != nil {
			reserved = max(reserved, memoryAfterOOM(j, a))
		}
	}

	limit = max(reserved, j.Spec.Resources.Memory, used.memoryLimit)
	if len(capacities) > 0 {
		limit = min(limit, capacities[0].Memory)
	}

	switch {
	case tx.version < stateversion.SafeDefaults:
		return min(reserved, limit), 0
	case j.reservesLimit():
		return limit, limit
	}
	return min(excludeSmallNodes(reserved, limit, capacities), limit), limit
}

// reservesLimit reports whether a job must not depend on unreserved memory: it is unsafe to interrupt, or a node has
// already run short.
func (j *Job) reservesLimit() bool {
	ranShort := slices.ContainsFunc(j.Attempts, func(a Attempt) bool { return a.MemoryShortage })
	return ranShort || j.Environment() != "" || j.Exclusive()
}

// excludeSmallNodes raises a reservation above the capacity of the nodes on which the job's heap could be too small. A
// host with less memory than the limit has the same effect as a lower limit.
func excludeSmallNodes(reserved, limit int64, capacities []pipeline.Resources) int64 {
	for _, c := range capacities {
		if c.Memory < limit-memoryUnit && c.Memory/heapDivisor < reserved {
			return max(reserved, (c.Memory/memoryUnit+1)*memoryUnit)
		}
	}
	return reserved
}

// memoryLimit returns the limit of an attempt of an automatically sized job.
func (a *Attempt) memoryLimit() int64 { return cmp.Or(a.MemoryLimit, a.Resources.Memory) }

// memoryAfterOOM returns the memory for the run after one that exceeded its limit.
func memoryAfterOOM(j *Job, a *Attempt) int64 {
	return max(2*a.memoryLimit(), j.Spec.Resources.Memory)
}

// retriesOOM reports whether a job whose attempt has just ended qualifies for its one retry with more memory.
func (tx *txn) retriesOOM(j *Job, o *Outcome) bool {
	if o.Cause != CauseOOM || !j.isAutoSized() || !j.Spec.AutoMemory || j.RetriedOOM {
		return false
	}
	if j.Spec.OnNodeLoss == pipeline.NodeLossFail {
		return false
	}
	if r := j.Spec.Retry; r != nil && (r.Max == 0 || j.StartsOnce) { // a deployment gets only the retries that it asks for
		return false
	}

	sized, limit := tx.autoResources(j)
	return cmp.Or(limit, sized.Memory) > cmp.Or(j.MemoryLimit, j.Request().Memory)
}

// isFreeShortage reports whether an attempt ended because its node ran out of memory, and counts neither as a lost node
// nor as a try. For a job that is unsafe to repeat, it counts as a lost node.
func (j *Job) isFreeShortage(a *Attempt) bool {
	return a.MemoryShortage && !j.StartsOnce && !j.Exclusive()
}

// retryAfterShortage is like retry, for a job whose node ran out of memory.
func retryAfterShortage(j *Job) (wait time.Duration, shouldRetry bool) {
	n := 0
	for _, a := range j.runAttempts() {
		if a.MemoryShortage {
			n++
		}
	}

	if n > 1 { // a full reservation did not help, so other processes have the memory
		wait = defaultBackoff(n - 1)
	}
	return wait, n <= maxShortageReruns
}
