package runner

import (
	"cmp"
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// mergeBaseTimeout limits how long the search for the merge base delays a job's result. It may have to fetch commits.
const mergeBaseTimeout = 10 * time.Second

// mergeBaseFinder is a Checkout that can compare a commit with a branch.
type mergeBaseFinder interface {
	MergeBase(ctx context.Context, c fsm.Commit, branch string) (string, error)
}

// addMergeBase records the commit with which an outcome's coverage is compared. The plan job does not search for it,
// because builds without coverage would then wait for it too.
func (r *Runner) addMergeBase(a *attempt, o *fsm.Outcome, logf logFunc) {
	if o.Coverage == nil || o.Status != fsm.Passed {
		return
	}

	base, err := r.mergeBase(a)
	if err != nil {
		logf("coverage: cannot find the merge base: %v", err)
	}
	o.Coverage = new(*o.Coverage) // a reused result shares it
	o.Coverage.MergeBase = base
}

// mergeBase returns the newest commit of the base branch that the job's workspace contains. It returns "" for the base
// branch itself, for an upload, and for a job without a checkout.
func (r *Runner) mergeBase(a *attempt) (string, error) {
	w := &a.work
	if w.Spec.Clone.Merge {
		return w.Merge.Base, nil
	}

	branch := cmp.Or(w.Commit.Base, w.Build.DefaultBranch)
	git, ok := r.cfg.Checkout.(mergeBaseFinder)
	if !ok || branch == "" || branch == w.Commit.Branch() || w.Commit.Bundle != "" || fetchedClone(w.Spec).Skip {
		return "", nil
	}

	ctx, cancel := context.WithTimeout(a.ctx, mergeBaseTimeout)
	defer cancel()
	return git.MergeBase(ctx, w.Commit, branch)
}
