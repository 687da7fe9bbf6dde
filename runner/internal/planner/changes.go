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

	c := p.work.Commit
	bases := append([]string{c.Before}, p.work.OtherBases...)
	if p.lacksRepair(ctx) {
		bases = append(bases, p.work.BaseRepair)
	}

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

// lacksRepair reports whether a new branch may have a fault that its base has fixed since they diverged.
func (p *Planner) lacksRepair(ctx context.Context) bool {
	git, ok := p.cfg.Checkout.(historyReader)
	if !ok || p.work.BaseRepair == "" {
		return false
	}

	repair := p.work.Commit
	repair.SHA = p.work.BaseRepair
	isAncestor, err := git.IsAncestor(ctx, repair, p.work.Commit.SHA)
	return !isAncestor || err != nil // the mirror may lack a commit that is no ancestor
}
