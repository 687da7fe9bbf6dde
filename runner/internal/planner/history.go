package planner

import (
	"context"
	"maps"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// historyReader is a Checkout that can read the ancestors of a commit. If the Checkout does not implement it, only
// pushes to the same ref are ordered.
type historyReader interface {
	History(ctx context.Context, c fsm.Commit) (*fsm.CommitHistory, error)
	// IsAncestor reports whether c is head or one of its ancestors.
	IsAncestor(ctx context.Context, c fsm.Commit, head string) (bool, error)
}

// commitHistory returns what the state machine needs to order the deployments of a plan, or nil if it has none. A
// generated job can only have the environment of its generator, so the first plan names all environments.
func (p *Planner) commitHistory(ctx context.Context, plan *pipeline.Pipeline) (*fsm.CommitHistory, error) {
	deployed := make(map[string]bool)
	for i := range plan.Jobs {
		j := &plan.Jobs[i]
		if j.Environment != "" && j.Skip == "" {
			deployed[p.work.Deployed[j.Environment]] = true
		}
		if j.Workflow != nil {
			for _, name := range j.Workflow.Environments {
				deployed[p.work.Deployed[name]] = true
			}
		}
	}
	c := p.work.Commit
	git, ok := p.cfg.Checkout.(historyReader)
	if !ok || len(deployed) == 0 || p.plansFork() || p.work.Deployed == nil {
		return nil, nil //nolint:nilnil // the plan cannot deploy
	}
	if err := p.requireGit(); err != nil {
		return nil, err
	}
	history, err := git.History(ctx, c)
	if err != nil || c.Bundle != "" { // a bundle has no remote from which to fetch a deployed commit
		return history, err
	}
	for _, sha := range slices.Sorted(maps.Keys(deployed)) {
		if sha == "" || slices.ContainsFunc(history.Log, func(l fsm.LoggedCommit) bool { return l.SHA == sha }) {
			continue
		}
		switch older, err := git.IsAncestor(ctx, c, sha); {
		case err != nil: // a forced push may have removed the deployed commit, which must not block all deployments
			p.logf("warning: could not compare the commit with the deployed commit %.10s: %v", sha, err)
		case older:
			history.Descendants = append(history.Descendants, sha)
		}
	}
	return history, ctx.Err()
}
