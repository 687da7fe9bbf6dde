package fsm

// This file records how much CPU and memory the jobs with "resources: auto" have needed.

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// Apply uses these values, so changing one needs a state version.
const (
	maxUsageRecords = 256 // for each trust level of a repository
	maxUsageSamples = 5   // in each record

	cpuUnit       = 100 // milli-CPU
	minAutoCPU    = 200
	maxAutoCPU    = 1024 * 1000
	memoryUnit    = 64 << 20
	minAutoMemory = 128 << 20
)

// UsageRecord holds the resources that the latest runs of one job needed, in builds of one trust level. It is
// immutable.
type UsageRecord struct {
	Job     string               `json:"job"`
	Trust   TrustLevel           `json:"trust"`
	Samples []pipeline.Resources `json:"samples"` // newest first
	// MemoryLimit is the highest limit that a run had above the job's default, or 0. It outlasts the samples.
	MemoryLimit int64 `json:"memory_limit,omitempty"`
}

// PeakCPU returns the highest sustained CPU use of the attempt in milli-CPU: the average of its busiest step, or of all
// steps together if that is higher. A step that took less than a tenth of the time counts only toward the latter.
func (a *Attempt) PeakCPU() int64 {
	total := a.StepsDuration()
	peak := averageCPU(a.CPUTime, total)
	for _, s := range a.Steps {
		if took := s.EndedAt.Sub(s.StartedAt); took >= total/10 {
			peak = max(peak, averageCPU(s.CPUTime, took))
		}
	}
	return peak
}

// StepsDuration returns the time from the start of the attempt's first step to the end of its last.
func (a *Attempt) StepsDuration() time.Duration {
	var start, end time.Time
	for _, s := range a.Steps {
		if s.StartedAt.IsZero() {
			continue
		}
		if start.IsZero() || s.StartedAt.Before(start) {
			start = s.StartedAt
		}
		if s.EndedAt.After(end) {
			end = s.EndedAt
		}
	}
	return end.Sub(start)
}

// averageCPU returns milli-CPU. It averages over at least a second, so that a short burst does not count as a peak.
func averageCPU(used, elapsed time.Duration) int64 {
	return min(used.Milliseconds()*1000/max(elapsed, time.Second).Milliseconds(), maxAutoCPU)
}

// ResourcesFor returns the resources to reserve for the given peaks, in milli-CPU and bytes. The memory includes 50%
// of headroom.
func ResourcesFor(peakCPU, peakMemory int64) pipeline.Resources {
	const maxPeak = 1 << 60 // prevents an overflow
	memory := min(peakMemory, maxPeak) / 2 * 3
	return pipeline.Resources{
		CPU:    max((peakCPU+cpuUnit/2)/cpuUnit*cpuUnit, minAutoCPU),
		Memory: max((memory+memoryUnit-1)/memoryUnit*memoryUnit, minAutoMemory),
	}
}

// usageSample returns the resources that an ended attempt of an automatically sized job needed. ok is false if the
// attempt is not representative, because it may not have run all steps.
func usageSample(j *Job, a *Attempt) (sample pipeline.Resources, ok bool) {
	limit, initial := a.memoryLimit(), j.Spec.Resources.Memory
	sample = ResourcesFor(a.PeakCPU(), min(a.PeakMemory, limit))
	if a.Cause == CauseOOM || slices.ContainsFunc(a.Steps, func(s StepResult) bool { return s.Cause == CauseOOM }) {
		sample.Memory = memoryAfterOOM(j, a)
		return sample, true
	}
	// The peak includes the page cache, which can fill any limit. Only the size of a process raises the limit beyond its
	// initial value.
	ceiling := max(limit, initial)
	for _, s := range a.Steps {
		ceiling = max(ceiling, ResourcesFor(0, min(s.PeakMemory, limit)).Memory)
	}
	sample.Memory = min(sample.Memory, ceiling)
	// Not every node can measure services, and a job that is unsafe to repeat is not retried if its limit is too low.
	if a.PeakMemory == 0 || len(j.Spec.Services) > 0 || j.FailsOnNodeLoss() {
		sample.Memory = max(sample.Memory, initial, a.MemoryLimit)
	}
	resumed := slices.ContainsFunc(a.Steps, func(s StepResult) bool { return s.Restored })
	return sample, a.Status == Passed && a.StepsDuration() > 0 && !resumed
}

// recordUsage adds an ended attempt to its job's record, and evicts the least recently updated record of the same trust
// level if there are too many.
func (tx *txn) recordUsage(j *Job, a *Attempt) {
	if a.Resources == nil || a.MemoryShortage {
		return
	}
	sample, representative := usageSample(j, a)
	old, known := tx.repos.Get(nameKey(j.Repo))
	if !representative || !known {
		return
	}
	updated := &UsageRecord{Job: j.Name, Trust: tx.policy().trust(tx.buildOf(j)), Samples: []pipeline.Resources{sample}}
	if tx.version >= stateversion.SafeDefaults && a.memoryLimit() > j.Spec.Resources.Memory {
		updated.MemoryLimit = a.memoryLimit()
	}

	r := *old
	r.Usage = []*UsageRecord{updated}
	sameTrust := 1
	for _, record := range old.Usage {
		switch {
		case record.Trust != updated.Trust:
			r.Usage = append(r.Usage, record)
		case record.Job == updated.Job:
			updated.MemoryLimit = max(updated.MemoryLimit, record.MemoryLimit)
			updated.Samples = append(updated.Samples, record.Samples[:min(len(record.Samples), maxUsageSamples-1)]...)
		case sameTrust < maxUsageRecords:
			r.Usage = append(r.Usage, record)
			sameTrust++
		}
	}
	tx.putRepo(&r)
}

// recordedUsage holds the highest values in a job's records.
type recordedUsage struct {
	peak        pipeline.Resources
	memoryLimit int64
}

// recordedUsage returns the usage of a job in builds that are at least as trusted as its own. The result is
// zero if there are none.
func (tx *txn) recordedUsage(j *Job) (used recordedUsage) {
	r, ok := tx.repos.Get(nameKey(j.Repo))
	if !ok {
		return used
	}
	levels := []TrustLevel{TrustProtected, TrustRepository, TrustFork}
	levels = levels[:slices.Index(levels, tx.policy().trust(tx.buildOf(j)))+1]
	for _, record := range r.Usage {
		if record.Job != j.Name || !slices.Contains(levels, record.Trust) {
			continue
		}

		used.memoryLimit = max(used.memoryLimit, record.MemoryLimit)
		for _, sample := range record.Samples {
			used.peak.CPU = max(used.peak.CPU, sample.CPU)
			used.peak.Memory = max(used.peak.Memory, sample.Memory)
		}
	}
	return used
}
