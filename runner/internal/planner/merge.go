package planner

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

// createMerge returns the merge commit of a plan job's pull request. forPipeline is true if the pipeline file asks for it.
func (p *Planner) createMerge(ctx context.Context, forPipeline bool) (fsm.Merge, error) {
	git, ok := p.cfg.Checkout.(merger)
	if !ok {
		return fsm.Merge{}, errCannotMerge
	}
	if err := p.requireGit(); err != nil {
		return fsm.Merge{}, err
	}
	if p.work.Merge.SHA != "" { // a retry reuses jobs that have run on it
		return p.work.Merge, git.EnsureMerge(ctx, p.work.Commit, p.work.Merge)
	}

	merge, err := git.Merge(ctx, p.work.Commit, p.build)
	if err != nil {
		return merge, err
	}

	merge = p.preferForgeMerge(ctx, merge, forPipeline)
	logMerge(p.logf, p.work.Commit, merge)
	return merge, nil
}

// RecreateMerge recreates the merge commit that a build's plan job created, possibly on another node.
func RecreateMerge(ctx context.Context, checkout Checkout, w *link.Work, logf Logf) (fsm.Commit, error) {
	git, ok := checkout.(merger)
	if !ok {
		return w.Commit, errCannotMerge
	}
	if err := git.EnsureMerge(ctx, w.Commit, w.Merge); err != nil {
		return w.Commit, err
	}
	logMerge(logf, w.Commit, w.Merge)
	return withSHA(w.Commit, w.Merge.SHA), nil
}

func logMerge(logf Logf, c fsm.Commit, merge fsm.Merge) {
	owner := "which is not on the remote"
	if merge.Published {
		owner = "the forge's merge commit"
	}
	logf("merged %s into %s (%s) as %s, %s", c.SHA, c.Base, merge.Base, merge.SHA, owner)
}

func withSHA(c fsm.Commit, sha string) fsm.Commit {
	c.SHA = sha
	return c
}
