package fsm

// This file lets a matrix count as one dependency.

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// matrixResult returns the result of the ended jobs of a matrix or a call. It is resultSkipped only if all were skipped.
func matrixResult(jobs []*Job) (result string) {
	for _, j := range jobs {
		result = jobspec.MergeResults(result, j.needsResult())
	}
	return result
}

// isSkippedCombination reports whether j was skipped, and is one of the jobs of a matrix.
func (j *Job) isSkippedCombination() bool {
	return j.Status == Skipped && j.Spec != nil && j.declared().Spec.Of != ""
}

// skipsWholeMatrix reports whether it is certain that all jobs of a matrix that j needs are skipped.
func skipsWholeMatrix(get jobLookup, j *Job, name string) bool {
	var matrix []*Job
	for _, seq := range j.Needs {
		need, stored := get(JobID{Build: j.ID.Build, Seq: seq}.key())
		switch {
		case !stored: // it may belong to the matrix; see skipAfterMatrices
			return false
		case need.Spec == nil || need.declared().Spec.DeclaredName() != name:
		case !need.Status.Terminal():
			return false
		default:
			matrix = append(matrix, need)
		}
	}
	return matrixResult(matrix) == resultSkipped
}

// skipAfterMatrices ends the dependents of the matrices that were skipped before all jobs of their plan were stored.
func (tx *txn) skipAfterMatrices(b BuildID) {
	jobs := collect(&tx.jobs, b.key())
	if tx.version < stateversion.SafeDefaults || !slices.ContainsFunc(jobs, (*Job).isSkippedCombination) {
		return
	}

	for _, old := range jobs {
		j, _ := tx.jobs.Get(old.ID.key()) // ending an earlier job may have changed it
		if j.Status != Blocked {
			continue
		}
		if r, o := checkNeeds(tx.jobs.Get, j, tx.version); r == unrunnable {
			tx.endJob(new(*j), o)
		}
	}
}
