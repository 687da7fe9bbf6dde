package fsm

// This file explains why a branch stays red after a push that has passed.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// keptFailure starts the warnings of warnOfKeptFailures.
const keptFailure = "the branch stays red: "

// keptFailures returns the failures of earlier commits that remain after a push has got its result. It includes those of
// the push itself if a later one already has a result.
func (u branchUpdate) keptFailures() (failures []*rerun) {
	if !u.isPush() || !isRealResult(u.build.Result()) && u.build.Result() != Skipped {
		return nil
	}

	for _, entry := range u.Jobs {
		r := entry.Rerun
		if r != nil && r.Result.hasFailed() && (r.At.precedes(u.at) || r.At == u.at && u.at.precedes(u.Decided)) {
			failures = append(failures, r)
		}
	}
	return failures
}

// keptFailureWarning says how a failure can end. If the push no longer has the job, it names the presumed successor.
func (u branchUpdate) keptFailureWarning(r *rerun) pipeline.Error {
	const failure = keptFailure + "job %s %s in build %d, and has not passed since; "
	old := r.Result

	if closestJob(u.jobs[1:], old.Name) == nil {
		for _, j := range u.jobsAddedSince(r) {
			if j.Status != Passed && j.mayHaveStep(r.Step) && !u.isDisabled(j) {
				return warningf(failure+"the new job %s may be its new name, so push a change that runs that job, "+
					"or use `narwhal retry %s`", old.Name, old.Status, old.Job.Build, j.declared().Name, old.Job)
			}
		}
	}

	return warningf(failure+"push a change that runs it, or use `narwhal retry %s`; if it is obsolete, remove or rename it in the file",
		old.Name, old.Status, old.Job.Build, old.Job)
}

// warnOfKeptFailures tells the build's readers why the branch does not show the result of its last push.
func (u branchUpdate) warnOfKeptFailures() {
	const limit = 3 // the warnings of jobs need room too

	failures := u.keptFailures()
	var warnings pipeline.Errors
	for _, r := range failures[:min(len(failures), limit)] {
		warnings = append(warnings, u.keptFailureWarning(r))
	}
	if more := len(failures) - limit; more > 0 {
		warnings = append(warnings, warningf(keptFailure+"the same holds for %d more", more))
	}

	b := *u.tx.buildOf(u.jobs[0])
	old := b.Warnings
	b.Warnings = slices.DeleteFunc(slices.Clone(old), func(w pipeline.Error) bool {
		return w.File == "" && strings.HasPrefix(w.Message, keptFailure)
	})

	u.tx.addWarnings(&b, warnings)
	if !slices.Equal(b.Warnings, old) {
		u.tx.putBuild(&b)
	}
}
