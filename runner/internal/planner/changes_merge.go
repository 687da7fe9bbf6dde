package planner

// A merge, a rebase or a fast-forward brings changes of the default branch into a push. They are not the branch's own, and
// the default branch may have published newer files since. A branch that follows the default one must still deploy them.

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// mergeBaseFinder is a Checkout that can compare a commit with a branch.
type mergeBaseFinder interface {
	MergeBase(ctx context.Context, c fsm.Commit, branch string) (string, error)
}

// branchChanges divides the changes of a branch by their origin.
type branchChanges struct {
	own    []string // differ from the merge base, or were reverted by the push
	merged []string // the push has taken them from the default branch

	hasPushed   bool // the changes of the push are known
	hasUnmerged bool // the differences from the merge base are known
}

// branchChanges returns the changes of a push to a branch other than the default one.
func (p *Planner) branchChanges(ctx context.Context) (changes branchChanges, err error) {
	c := p.work.Commit
	c.Before = ""
	changes.own, changes.hasUnmerged, err = p.cfg.Checkout.Changed(ctx, withBaseBranch(c, p.work.DefaultBranch))
	if err != nil {
		return changes, err
	}
	changes.hasUnmerged = changes.hasUnmerged || p.contains(ctx, p.work.BaseHead, c.SHA)

	changes.hasPushed = true
	for _, base := range append([]string{p.work.Commit.Before}, p.work.OtherBases...) {
		if base == "" {
			continue
		}

		own, merged, known, err := p.dividePush(ctx, base)
		if err != nil {
			return changes, err
		}

		changes.own = slices.Concat(changes.own, own)
		changes.merged = slices.Concat(changes.merged, merged)
		changes.hasPushed = changes.hasPushed && known
	}
	return changes, nil
}

// dividePush returns the paths that differ from base. Those that also differ between the two merge bases count as merged.
func (p *Planner) dividePush(ctx context.Context, base string) (own, merged []string, known bool, err error) {
	pushed, known, err := p.pathsSince(ctx, []string{base})
	if err != nil || !known {
		return nil, nil, false, err
	}

	c := p.work.Commit
	if c.Before, err = p.mergeBase(ctx, base); err != nil {
		return nil, nil, false, err
	}
	if c.SHA, err = p.mergeBase(ctx, c.SHA); err != nil {
		return nil, nil, false, err
	}
	if c.Before == "" || c.SHA == "" || c.Before == c.SHA {
		return pushed, nil, true, nil
	}

	ofBase, known, err := p.cfg.Checkout.Changed(ctx, c)
	if err != nil || !known {
		return nil, nil, false, err
	}

	ofBase = slices.Sorted(slices.Values(ofBase))
	for _, path := range pushed {
		if _, isMerged := slices.BinarySearch(ofBase, path); isMerged {
			merged = append(merged, path)
		} else {
			own = append(own, path)
		}
	}
	return own, merged, true, nil
}

// mergeBase returns the newest commit that sha shares with the default branch, or "" if there is none.
func (p *Planner) mergeBase(ctx context.Context, sha string) (string, error) {
	git, ok := p.cfg.Checkout.(mergeBaseFinder)
	if !ok {
		return "", nil
	}

	base, err := git.MergeBase(ctx, withSHA(p.work.Commit, sha), p.work.DefaultBranch)
	if base != "" || err != nil {
		return base, err
	}

	// The default branch either contains sha or shares no history with it. BaseHead lags if its later pushes have no plan.
	own, err := git.MergeBase(ctx, p.work.Commit, p.work.DefaultBranch)
	if p.contains(ctx, p.work.BaseHead, sha) || p.contains(ctx, own, sha) {
		return sha, nil
	}
	return "", err
}

// contains reports whether sha is head or one of its ancestors. head may be empty.
func (p *Planner) contains(ctx context.Context, head, sha string) bool {
	git, ok := p.cfg.Checkout.(historyReader)
	if !ok || head == "" {
		return false
	}

	isAncestor, err := git.IsAncestor(ctx, withSHA(p.work.Commit, sha), head)
	return isAncestor && err == nil // a forced push may have removed head
}

// followingJobs returns the names of the jobs without an environment for which the merged changes count as the branch's own.
// The state machine has no record of what they would replace, so it would hold them. They replace no newer files of the
// default branch if the commit contains its head, or if it does not run them.
func (p *Planner) followingJobs(ctx context.Context, plan *pipeline.Pipeline, changes branchChanges) ([]string, error) {
	if len(changes.merged) == 0 {
		return nil, nil
	}

	changed := slices.Concat(changes.own, changes.merged)
	selected, err := p.planOnly(ctx, changed, nil)
	if err != nil {
		return nil, err
	}

	var ofBase pipeline.Pipeline
	if p.lacks(ctx, p.work.BaseHead) {
		if ofBase, err = p.onDefaultBranch().planOnly(ctx, changed, nil); err != nil {
			p.logf("cannot tell which jobs only this branch runs, so they may await approval: %v", err)
			return nil, nil
		}
	}

	var names []string
	for _, j := range markedJobs(plan, selected) {
		runsOnBase := slices.ContainsFunc(ofBase.Jobs, func(other pipeline.Job) bool {
			return other.DeclaredName() == j.DeclaredName() && other.Skip == ""
		})
		if !j.Inherited && !runsOnBase && len(environmentsOf(&j)) == 0 {
			names = append(names, j.Name)
		}
	}
	return names, nil
}
