package planner

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// changedPaths returns the paths that differ between the job's commit and any of its bases.
func (p *Planner) changedPaths(ctx context.Context) (all []string, known bool, err error) {
	if err := p.requireGit(); err != nil || p.previews {
		return nil, false, err
	}

	if p.onlyChanged != nil {
		return *p.onlyChanged, true, nil
	}

	bases := append([]string{p.work.Commit.Before}, p.work.OtherBases...)
	if p.lacks(ctx, p.work.BaseRepair) { // a new branch may have a fault that its base has fixed since they diverged
		bases = append(bases, p.work.BaseRepair)
	}
	return p.pathsSince(ctx, bases)
}

// pathsSince is changedPaths for the given bases.
func (p *Planner) pathsSince(ctx context.Context, bases []string) (all []string, known bool, err error) {
	c := p.work.Commit
	for _, c.Before = range bases {
		paths, known, err := p.cfg.Checkout.Changed(ctx, withBaseBranch(c, p.work.BaseBranch))
		if err != nil || !known {
			return nil, false, err
		}
		all = append(all, paths...)
		slices.Sort(all)
		all = slices.Compact(all)
	}
	return all, true, nil
}

// withBaseBranch returns the first push of a branch as a pull request, which is compared with its merge base.
func withBaseBranch(c fsm.Commit, branch string) fsm.Commit {
	if c.Before == "" && branch != "" {
		c.Event, c.Base = fsm.EventPullRequest, branch
	}
	return c
}

// lacks reports whether sha, which may be empty, names a commit that is not the job's or one of its ancestors.
func (p *Planner) lacks(ctx context.Context, sha string) bool {
	git, ok := p.cfg.Checkout.(historyReader)
	if !ok || sha == "" {
		return false
	}

	isAncestor, err := git.IsAncestor(ctx, withSHA(p.work.Commit, sha), p.work.Commit.SHA)
	return !isAncestor || err != nil // the mirror may lack a commit that is no ancestor
}
