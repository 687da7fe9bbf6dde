package planner

// This file keeps a branch from deploying the services that it has not changed; see pipeline.Pipeline.SkipInherited.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// skipInherited applies pipeline.Pipeline.SkipInherited to a first plan.
func (p *Planner) skipInherited(ctx context.Context, plan *pipeline.Pipeline) error {
	hasMatch := func(j pipeline.Job) bool { return j.Changes.All || len(j.Changes.Paths) > 0 }
	isOfBase := func(j *pipeline.Job) bool { return len(p.baseDeployments(j)) > 0 }
	mayReplace := func(j pipeline.Job) bool { return j.Skip == "" && isOfBase(&j) }
	if !slices.ContainsFunc(plan.Jobs, hasMatch) || !slices.ContainsFunc(plan.Jobs, mayReplace) {
		return nil
	}

	changed, known, err := p.branchPaths(ctx)
	if err != nil {
		return checkoutError{fmt.Errorf("cannot evaluate path filters: %w", err)}
	}
	if !known {
		return nil
	}

	own, err := p.planOnly(ctx, changed)
	if err != nil {
		return err
	}

	isNotOlder := func(sha string) bool { return sha == p.work.Commit.SHA || p.lacks(ctx, sha) }
	plan.SkipInherited(own, isOfBase, func(j *pipeline.Job) bool {
		return slices.ContainsFunc(p.baseDeployments(j), isNotOlder)
	})
	return nil
}

// planOnly plans the commit's files again for the given changes, and without the pending ones.
func (p *Planner) planOnly(ctx context.Context, changed []string) (pipeline.Pipeline, error) {
	other := *p
	other.work = new(*p.work)
	other.work.Pending = nil
	other.onlyChanged = &changed
	other.logf = func(string, ...any) {}

	if !other.readsWorkflows() {
		_, plan, err := other.planFile(ctx, p.work.Commit)
		return plan, err
	}

	parts, err := other.planParts(ctx)
	return pipeline.Pipeline{Jobs: slices.Concat(parts.own.Jobs, parts.found.Jobs)}, err
}

// baseDeployments returns the commits of the default branch that j, or the jobs that it adds, would replace.
func (p *Planner) baseDeployments(j *pipeline.Job) (commits []string) {
	addsJobs := j.Deferred != nil || j.Generate != nil
	for key, sha := range p.work.BaseDeployed {
		environment, name, _ := strings.Cut(key, "\n")
		isAdded := addsJobs && (strings.HasPrefix(name, j.Name+" (") || strings.HasPrefix(name, j.Name+"/"))
		hasEnvironment := j.Environment == environment || j.Workflow != nil && slices.Contains(j.Workflow.Environments, environment)
		if hasEnvironment && (name == j.Name || isAdded) {
			commits = append(commits, sha)
		}
	}
	return commits
}

// branchPaths returns the paths that the push has changed, and those that differ from the merge base.
func (p *Planner) branchPaths(ctx context.Context) (all []string, known bool, err error) {
	c := p.work.Commit
	c.Before = ""
	all, known, err = p.cfg.Checkout.Changed(ctx, withBaseBranch(c, p.work.DefaultBranch))
	if err != nil || !known && !p.precedesBaseDeployment(ctx) {
		return nil, false, err
	}

	bases := append([]string{p.work.Commit.Before}, p.work.OtherBases...)
	pushed, known, err := p.pathsSince(ctx, slices.DeleteFunc(bases, func(sha string) bool { return sha == "" }))
	return append(all, pushed...), known, err
}

// precedesBaseDeployment reports whether the default branch has deployed the job's commit or a descendant. The branch then
// has no commits of its own.
func (p *Planner) precedesBaseDeployment(ctx context.Context) bool {
	git, ok := p.cfg.Checkout.(historyReader)
	return ok && slices.ContainsFunc(slices.Compact(slices.Sorted(maps.Values(p.work.BaseDeployed))), func(sha string) bool {
		isAncestor, err := git.IsAncestor(ctx, p.work.Commit, sha)
		return isAncestor && err == nil // a forced push may have removed the deployed commit
	})
}
