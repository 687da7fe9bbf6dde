package planner

// This file keeps a branch from deploying the services that it has not changed; see pipeline.Pipeline.SkipInherited.

import (
	"context"
	"fmt"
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

	changes, err := p.branchChanges(ctx)
	if err != nil {
		return checkoutError{fmt.Errorf("cannot evaluate path filters: %w", err)}
	}
	if !changes.hasPushed && !changes.hasUnmerged {
		return nil
	}

	if err := p.skipDeployed(ctx, plan, changes.own); err != nil {
		return err
	}

	own, err := p.planOnly(ctx, changes.own, nil)
	if err != nil {
		return err
	}
	following, err := p.followingJobs(ctx, plan, changes)
	if err != nil {
		return err
	}

	isOfBase := func(j *pipeline.Job) bool {
		if !deploys(j) {
			return !slices.Contains(following, j.Name)
		}
		return len(p.baseDeployments(j)) > 0
	}
	isNotOlder := func(sha string) bool { return sha == w.Commit.SHA || p.lacks(ctx, sha) }
	plan.SkipInherited(own, isOfBase, func(j *pipeline.Job) bool {
		// If the branch's changes are unknown, a skip could omit one. The state machine holds the job instead.
		return changes.hasPushed && changes.hasUnmerged && slices.ContainsFunc(p.baseDeployments(j), isNotOlder)
	})

	for i := range plan.Jobs {
		j := &plan.Jobs[i]
		j.Inherited = j.Inherited && !slices.Contains(following, j.Name)
	}
	return p.unmarkBranchJobs(ctx, plan, changes.own)
}

// markedJobs returns a copy of the jobs of plan, in which Inherited says whether a job does more than in own.
func markedJobs(plan *pipeline.Pipeline, own pipeline.Pipeline) []pipeline.Job {
	marked := pipeline.Pipeline{Jobs: slices.Clone(plan.Jobs)}
	never := func(*pipeline.Job) bool { return false }
	marked.SkipInherited(own, never, never) // it replaces nothing, so it skips nothing
	return marked.Jobs
}

// onDefaultBranch returns a planner for a push of the same commit to the default branch. It logs nothing, and sees no changes.
func (p *Planner) onDefaultBranch() *Planner {
	other := p.withChanges(nil, nil)
	other.work.Commit.Ref = "refs/heads/" + p.work.DefaultBranch
	return other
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

// baseDeployments returns the commits of the default branch that j, or the jobs that it adds, would replace. It returns none
// if one of their environments has no such commit, because the branch may deploy to that one.
func (p *Planner) baseDeployments(j *pipeline.Job) (commits []string) {
	addsJobs := j.Deferred != nil || j.Generate != nil
	for _, environment := range environmentsOf(j) {
		found := len(commits)
		for key, sha := range p.work.BaseDeployed {
			name, isThere := strings.CutPrefix(key, environment+"\n")
			isAdded := addsJobs && (strings.HasPrefix(name, j.Name+" (") || strings.HasPrefix(name, j.Name+"/"))
			if isThere && (name == j.Name || isAdded) {
				commits = append(commits, sha)
			}
		}

		if len(commits) == found {
			return nil
		}
	}
	return commits
}

func deploys(j *pipeline.Job) bool { return j.Trigger != nil || len(environmentsOf(j)) > 0 }

// environmentsOf returns the environments of j and of the jobs that it adds.
func environmentsOf(j *pipeline.Job) (names []string) {
	if j.Environment != "" {
		names = append(names, j.Environment)
	}
	if j.Workflow != nil {
		names = append(names, j.Workflow.Environments...)
	}
	return names
}
