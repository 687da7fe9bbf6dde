package planner

// A job without a record runs although its filter does not match. It inherits nothing if the default branch never had it for
// pushes. The record cannot show that, because it also lacks a job that was renamed or removed, so this file reads the
// pipelines of the merge base and of that branch's head.

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/pipeline"
)

var errUnknownBaseHead = errors.New("the commit cannot be compared with the head of the default branch")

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

	for i, marked := range markedJobs(plan, own) {
		if mayBeInheritedTest(plan.Jobs[i]) {
			plan.Jobs[i].Inherited = marked.Inherited
		}
	}
	return nil
}

// mayBeInheritedTest reports whether j is an inherited job of narwhal.yml that neither declares a deployment nor adds jobs.
func mayBeInheritedTest(j pipeline.Job) bool {
	addsJobs := j.Deferred != nil || j.Generate != nil
	return j.Inherited && j.Workflow == nil && j.Environment == "" && j.Trigger == nil && !addsJobs
}

// branchJobs returns the names of the jobs that the default branch excludes, or that only this branch has. If this branch lacks
// one of its jobs, or differs in a workflow, a new name may be that of a moved job, so it does not count.
func (p *Planner) branchJobs(ctx context.Context, plan *pipeline.Pipeline, changed []string) (names []string) {
	baseJobs, differences, err := p.planBase(ctx)
	if err != nil {
		p.logf("cannot tell which jobs only this branch has, so they may await approval: %v", err)
		return nil
	}

	declared := make(map[string]bool)
	for i := range plan.Jobs {
		declared[plan.Jobs[i].DeclaredName()] = true
	}

	isWorkflow := func(file string) bool { return slices.Contains(workflow.Directories(""), path.Dir(file)) }
	mayHaveMoved := slices.ContainsFunc(slices.Concat(changed, differences), isWorkflow)
	isForBase := make(map[string]bool)
	for _, j := range baseJobs {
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

// planBase plans the narwhal.yml of the merge base, and that of the default branch's head, for a push to that branch. It
// also returns the paths that differ from that head.
func (p *Planner) planBase(ctx context.Context) (jobs []pipeline.Job, differences []string, err error) {
	base, err := p.mergeBase(ctx, p.work.Commit.SHA)
	if err != nil {
		return nil, nil, err
	}

	commits := []string{cmp.Or(base, p.work.Commit.SHA)}
	if head := p.work.BaseHead; head != "" && head != commits[0] {
		var known bool
		if differences, known, err = p.pathsSince(ctx, []string{head}); err != nil || !known { // this fetches it
			return nil, nil, cmp.Or(err, errUnknownBaseHead)
		}
		commits = append(commits, head)
	}

	for _, sha := range commits {
		_, plan, err := p.onDefaultBranch().planFile(ctx, withSHA(p.work.Commit, sha))
		if err != nil {
			return nil, nil, err
		}
		jobs = append(jobs, plan.Jobs...)
	}
	return jobs, differences, nil
}
