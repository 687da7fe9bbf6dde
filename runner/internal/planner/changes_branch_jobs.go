package planner

// A job without a record runs although its filter does not match. It inherits nothing if the default branch never had it for
// pushes. The record cannot show that, because it also lacks a job that was renamed or removed, so this file reads the
// pipeline of the merge base.

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/pipeline"
)

// mergeBaseFinder is a Checkout that can compare a commit with a branch.
type mergeBaseFinder interface {
	MergeBase(ctx context.Context, c fsm.Commit, branch string) (string, error)
}

// unmarkBranchJobs clears Inherited in the jobs that only this branch has, and in those that run only because of them.
// changed holds the branch's own changes.
func (p *Planner) unmarkBranchJobs(ctx context.Context, plan *pipeline.Pipeline, changed []string) error {
	if p.work.FollowUp != nil || !slices.ContainsFunc(plan.Jobs, mayBeInheritedTest) {
		return nil
	}

	pending := make(map[string]pipeline.Changes)
	for _, name := range p.branchJobs(ctx, plan, changed) {
		pending[name] = pipeline.Changes{All: true}
	}
	if len(pending) == 0 {
		return nil
	}

	own, err := p.planOnly(ctx, changed, pending)
	if err != nil {
		return err
	}

	marked := pipeline.Pipeline{Jobs: slices.Clone(plan.Jobs)}
	never := func(*pipeline.Job) bool { return false }
	marked.SkipInherited(own, never, never) // it replaces nothing, so it skips nothing

	for i, j := range plan.Jobs {
		if mayBeInheritedTest(j) {
			plan.Jobs[i].Inherited = marked.Jobs[i].Inherited
		}
	}
	return nil
}

// mayBeInheritedTest reports whether j is an inherited job of narwhal.yml that neither declares a deployment nor adds jobs.
func mayBeInheritedTest(j pipeline.Job) bool {
	addsJobs := j.Deferred != nil || j.Generate != nil
	return j.Inherited && j.Workflow == nil && j.Environment == "" && j.Trigger == nil && !addsJobs
}

// branchJobs returns the names of the jobs that the merge base excludes from the default branch, or that the branch has added.
// If the branch has removed a job or changed a workflow, a new name may be that of a moved job, so it does not count.
func (p *Planner) branchJobs(ctx context.Context, plan *pipeline.Pipeline, changed []string) (names []string) {
	base, err := p.planMergeBase(ctx)
	if err != nil {
		p.logf("cannot tell which jobs only this branch has, so they may await approval: %v", err)
		return nil
	}

	declared := make(map[string]bool)
	for i := range plan.Jobs {
		declared[plan.Jobs[i].DeclaredName()] = true
	}

	isWorkflow := func(file string) bool { return slices.Contains(workflow.Directories(""), path.Dir(file)) }
	mayHaveMoved := slices.ContainsFunc(changed, isWorkflow)
	isForBase := make(map[string]bool)
	for _, j := range base.Jobs {
		name := j.DeclaredName()
		isForBase[name] = isForBase[name] || !j.Changes.Unchecked
		mayHaveMoved = mayHaveMoved || isForBase[name] && !declared[name]
	}

	for _, j := range plan.Jobs {
		isShared, existed := isForBase[j.DeclaredName()]
		if j.Workflow == nil && !isShared && (existed || !mayHaveMoved) {
			names = append(names, j.Name)
		}
	}
	return names
}

// planMergeBase plans the narwhal.yml of the merge base for a push to the default branch.
func (p *Planner) planMergeBase(ctx context.Context) (pipeline.Pipeline, error) {
	git, ok := p.cfg.Checkout.(mergeBaseFinder)
	if !ok {
		return pipeline.Pipeline{}, errors.ErrUnsupported
	}

	c := p.work.Commit
	sha, err := git.MergeBase(ctx, c, p.work.DefaultBranch)
	if err != nil {
		return pipeline.Pipeline{}, err
	}

	other := p.withChanges(nil, nil)
	other.work.Commit.Ref = "refs/heads/" + p.work.DefaultBranch
	_, plan, err := other.planFile(ctx, withSHA(c, cmp.Or(sha, c.SHA))) // a branch without commits is its own merge base
	return plan, err
}
