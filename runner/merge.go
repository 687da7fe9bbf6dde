package runner

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// merger is a Checkout that can merge a pull request into its base branch.
type merger interface {
	// Merge merges c into the current head of its base branch.
	Merge(ctx context.Context, c fsm.Commit, build fsm.BuildID) (fsm.Merge, error)
	// EnsureMerge recreates a merge commit that Merge returned, possibly on another node.
	EnsureMerge(ctx context.Context, c fsm.Commit, merge fsm.Merge) error
}

var errCannotMerge = errors.New("clone.merge is not supported by this runner's Checkout")

// createMerge creates the merge commit of a plan job's pull request.
func (r *Runner) createMerge(a *attempt, sysLog *systemLog) (fsm.Merge, error) {
	git, ok := r.cfg.Checkout.(merger)
	if !ok {
		return fsm.Merge{}, errCannotMerge
	}
	merge, err := git.Merge(a.prepCtx, a.work.Commit, a.ref.Job.Build)
	if err == nil {
		logMerge(sysLog, a.work.Commit, merge)
	}
	return merge, err
}

// workspaceCommit returns the commit that a job checks out, and recreates it if it is a merge commit.
func (r *Runner) workspaceCommit(a *attempt, sysLog *systemLog) (fsm.Commit, error) {
	c := a.work.Commit
	if !a.work.Spec.Clone.Merge {
		return c, nil
	}
	git, ok := r.cfg.Checkout.(merger)
	if !ok {
		return c, errCannotMerge
	}
	if err := git.EnsureMerge(a.prepCtx, c, a.work.Merge); err != nil {
		return c, err
	}
	logMerge(sysLog, c, a.work.Merge)
	return withSHA(c, a.work.Merge.SHA), nil
}

// workspaceSHA returns the SHA of workspaceCommit.
func workspaceSHA(w link.Work) string {
	if w.Spec.Clone.Merge {
		return w.Merge.SHA
	}
	return w.Commit.SHA
}

func logMerge(sysLog *systemLog, c fsm.Commit, merge fsm.Merge) {
	sysLog.logf("merged %s into %s (%s) as %s", c.SHA, c.Base, merge.Base, merge.SHA)
}

func withSHA(c fsm.Commit, sha string) fsm.Commit {
	c.SHA = sha
	return c
}
