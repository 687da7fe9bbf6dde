package fsm

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// Limits on the values of all jobs of a build, in bytes. Every voter keeps them in memory.
const (
	MaxBuildOutputs   = 512 << 10 // outputs and compressed generated files
	MaxBuildSummaries = 128 << 10
)

// storeValues stores the outputs, the summary and the generated file of a job's last attempt. It returns the job's
// outcome, which is an error if the job passed but the build has no room for the values that other jobs need.
func (tx *txn) storeValues(j *Job, o Outcome) Outcome {
	if j.Spec.Generate == nil || o.Status != Passed {
		o.Generated = nil
	}

	tx.storeCommits(j, &o)

	outputs, summaries := pipeline.OutputBytes(o.Outputs)+len(o.Generated), len(o.Summary)
	if outputs+summaries == 0 {
		return o
	}
	for _, other := range collect(&tx.jobs, j.ID.Build.key()) {
		outputs += pipeline.OutputBytes(other.Outputs) + len(other.Generated)
		summaries += len(other.Summary)
	}
	if j.Summary = o.Summary; o.Summary != "" && summaries > MaxBuildSummaries {
		j.Summary = fmt.Sprintf("*The summary was omitted: the summaries of a build are limited to %d KiB in total.*",
			MaxBuildSummaries>>10)
	}
	switch {
	case outputs <= MaxBuildOutputs:
		j.Outputs, j.Generated = o.Outputs, o.Generated
		if tx.version >= stateversion.Outcomes {
			j.LiteralOutputs = o.LiteralOutputs
		}
	case o.Status == Passed:
		return Outcome{Status: Errored, Cause: CauseConfig, Message: fmt.Sprintf(
			"the outputs and generated files of a build are limited to %d KiB in total; pass large data as artifacts",
			MaxBuildOutputs>>10)}
	default:
		o.Warnings = append(slices.Clip(o.Warnings), warningf("its outputs were dropped, because those of a build are "+
			"limited to %d KiB in total; pass large data as artifacts", MaxBuildOutputs>>10))
	}
	return o
}
