package api

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// Thresholds for suggestions. They are high, so that a job with a reasonable size gets none.
const (
	minThrottled       = 5 * time.Second
	minSampleDuration  = 10 * time.Second // a shorter job does not hold its CPUs long enough to matter
	oversizeFactor     = 4
	minUnusedMilliCPUs = 1000
	minUnusedMemory    = 1 << 30
)

// heapFactor is how much larger than a job's need its memory limit must be. By default, the JVM's heap gets a quarter of
// the limit, and that of Node.js about half.
const heapFactor = 4

// ResourceSuggestion proposes another value for one key of a job's "resources".
type ResourceSuggestion struct {
	Key    string `json:"key" enum:"cpu,memory"`
	Value  string `json:"value" doc:"The value in the syntax of the pipeline file" example:"512Mi"`
	Reason string `json:"reason" doc:"Human-readable measurement that the suggestion is based on"`
}

// resourceSuggestions returns suggestions for a job whose latest attempt was throttled or far oversized. A workflow's job
// gets none, because its file has no key for resources.
func resourceSuggestions(s *fsm.State, j *fsm.Job) (all []ResourceSuggestion) {
	a, ok := j.Current()
	if !ok || j.Kind != fsm.KindRun || j.Spec == nil || j.Spec.Workflow != nil {
		return nil
	}
	reserved, needed := j.Spec.Resources, fsm.ResourcesFor(a.PeakCPU(), a.PeakMemory)
	// A failed or resumed attempt may have missed its peak, and services are not always measured.
	resumed := slices.ContainsFunc(a.Steps, func(s fsm.StepResult) bool { return s.Restored })
	complete := a.Status == fsm.Passed && !resumed && len(j.Spec.Services) == 0
	switch {
	case j.Spec.CPUBurst:
	case a.Throttled >= max(minThrottled, a.CPUTime/4) && a.StepsDuration() > 0:
		if cpu := unthrottledCPU(s, reserved.CPU, &a); cpu > reserved.CPU {
			all = append(all, ResourceSuggestion{"cpu", formatCPUs(cpu), fmt.Sprintf(
				"The CPU limit of %s throttled this job for %s, summed over all cores; without a limit it can use all idle CPUs.",
				formatCPUs(reserved.CPU), a.Throttled.Round(time.Second))})
		}
	case complete && a.StepsDuration() >= minSampleDuration &&
		a.PeakCPU() <= reserved.CPU/oversizeFactor && reserved.CPU-max(2*needed.CPU, 1000) >= minUnusedMilliCPUs:
		// The value is a limit, so it must allow more than the average.
		all = append(all, ResourceSuggestion{"cpu", formatCPUs(max(2*needed.CPU, 1000)), fmt.Sprintf(
			"This job reserves %s CPUs and used %s.", formatCPUs(reserved.CPU), formatCPUs(a.PeakCPU()/10*10))})
	}

	needed.Memory = fsm.ResourcesFor(0, min(a.PeakMemory, reserved.Memory/heapFactor)*heapFactor).Memory
	if complete && !j.Spec.AutoMemory && a.PeakMemory > 0 && a.PeakMemory <= reserved.Memory/oversizeFactor &&
		reserved.Memory-needed.Memory >= minUnusedMemory {
		all = append(all, ResourceSuggestion{"memory", formatMemory(needed.Memory), fmt.Sprintf(
			"This job reserves %s of memory and used at most %s. Node.js and the JVM use only part of a limit for their heap.",
			formatMemory(reserved.Memory), formatMemory(a.PeakMemory))})
	}
	return all
}

// unthrottledCPU estimates the limit that would not have throttled an attempt, in milli-CPU. It is a whole number of CPUs,
// or the capacity of the attempt's node if that is lower, because a larger job might fit no node.
func unthrottledCPU(s *fsm.State, limit int64, a *fsm.Attempt) int64 {
	const maxCPUs = 1024
	wanted := float64(limit)/1000 + a.Throttled.Seconds()/a.StepsDuration().Seconds()
	cpu := max(int64(min(wanted+0.5, maxCPUs)), limit/1000+1) * 1000
	if n, ok := s.Node(a.Node); ok {
		return min(cpu, n.Capacity.CPU)
	}
	return cpu
}

func formatCPUs(milli int64) string { return fmt.Sprintf("%g", float64(milli)/1000) }

// formatMemory rounds bytes up to Mi, and formats them as a value for the file.
func formatMemory(n int64) string {
	const mi = 1 << 20
	return display.Quantity((n + mi - 1) / mi * mi)
}
