package planner

// This file keeps a branch from deploying the services that it has not changed; see pipeline.Pipeline.SkipInherited.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// skipInherited applies pipeline.Pipeline.SkipInherited to a plan for the push of a branch other than the default one.
func (p *Planner) skipInherited(ctx context.Context, plan *pipeline.Pipeline) error {
	w := p.work
	isOfOtherBranch := w.Commit.Event == fsm.EventPush && w.DefaultBranch != "" && w.Commit.Branch() != w.DefaultBranch
	hasMatch := func(j pipeline.Job) bool { return j.Changes.All || len(j.Changes.Paths)+len(j.Changes.Steps) > 0 }
	if !isOfOtherBranch || w.StateVersion < stateversion.SafeDefaults || !slices.ContainsFunc(plan.Jobs, hasMatch) {
		return nil
	}

	bases := slices.DeleteFunc(append([]string{w.Commit.Before}, w.OtherBases...), func(sha string) bool { return sha == "" })
	pushed, known, err := p.pathsSince(ctx, bases)
	var unmerged []string
	var hasMergeBase bool
	if err == nil && known {
		unmerged, hasMergeBase, err = p.unmergedPaths(ctx)
	}
	if err != nil {
		return checkoutError{fmt.Errorf("cannot evaluate path filters: %w", err)}
	}
	if !known {
		return nil
	}

	changed := slices.Concat(unmerged, pushed)
	own, err := p.planOnly(ctx, changed, nil)
	if err != nil {
		return err
	}

	isOfBase := func(j *pipeline.Job) bool { return len(p.baseDeployments(j)) > 0 }
	isNotOlder := func(sha string) bool { return sha == w.Commit.SHA || p.lacks(ctx, sha) }
	plan.SkipInherited(own, isOfBase, func(j *pipeline.Job) bool {
		// If the branch's changes are unknown, a skip could omit one. The state machine holds the job instead.
		return hasMergeBase && slices.ContainsFunc(p.baseDeployments(j), isNotOlder)
	})
	return p.unmarkBranchJobs(ctx, plan, changed)
}

// withChanges returns a planner that logs nothing, and whose path filters see only the given changes.
func (p *Planner) withChanges(changed []string, pending map[string]pipeline.Changes) *Planner {
	other := *p
	other.work = new(*p.work)
	other.work.Pending = pending
	other.onlyChanged = &changed
	other.logf = func(string, ...any) {}
	return &other
}

// planOnly plans the commit's files again for only the given changes.
func (p *Planner) planOnly(ctx context.Context, changed []string, pending map[string]pipeline.Changes) (pipeline.Pipeline, error) {
	other := p.withChanges(changed, pending)
	if other.work.FollowUp != nil {
		_, file, err := other.loadFollowUp(ctx)
		if err != nil {
			return pipeline.Pipeline{}, err
		}
		return other.buildPlan(ctx, file)
	}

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

// unmergedPaths returns the paths that differ from the merge base with the default branch.
func (p *Planner) unmergedPaths(ctx context.Context) (paths []string, known bool, err error) {
	c := p.work.Commit
	c.Before = ""
	paths, known, err = p.cfg.Checkout.Changed(ctx, withBaseBranch(c, p.work.DefaultBranch))
	return paths, known || err == nil && p.precedesBaseDeployment(ctx), err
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
