package planner

// A job that the default branch does not run has no record on a new branch, so all its filters match. If it has an
// environment, its current deployment takes the place of the record. A new release then deploys what the default branch has
// changed since the last one, and a preview leaves the other services alone.

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// skipDeployed skips the deployments without a record that neither own, the changes of a new branch, select, nor the changes
// of the default branch that their current commit lacks.
func (p *Planner) skipDeployed(ctx context.Context, plan *pipeline.Pipeline, own []string) error {
	if p.work.BaseBranch == "" || len(own) == 0 {
		return nil
	}

	byCommit := p.unrecordedDeployments(plan)
	for _, sha := range slices.Sorted(maps.Keys(byCommit)) {
		missing, known := p.missingFrom(ctx, sha)
		if !known {
			continue
		}

		selected, err := p.planOnly(ctx, slices.Concat(own, missing), nil)
		if err != nil {
			return err
		}

		isDeployed := func(j *pipeline.Job) bool { return slices.Contains(byCommit[sha], j.Name) }
		plan.SkipInherited(selected, func(j *pipeline.Job) bool { return isDeployed(j) || !deploys(j) }, isDeployed)
	}
	return nil
}

// unrecordedDeployments returns the names of the jobs of narwhal.yml whose filters match for the lack of a record, by the commit
// that they have deployed last.
func (p *Planner) unrecordedDeployments(plan *pipeline.Pipeline) map[string][]string {
	isRecorded := make(map[string]bool)
	for name := range p.work.Pending {
		declared, _, _ := strings.Cut(name, " (")
		isRecorded[declared] = true
	}

	byCommit := make(map[string][]string)
	for _, j := range plan.Jobs {
		sha := p.work.Deployed[j.Environment+"\n"+j.Name]
		runsSteps := j.Skip == "" && j.Workflow == nil && j.Deferred == nil && j.Generate == nil
		if sha != "" && runsSteps && !isRecorded[j.DeclaredName()] {
			byCommit[sha] = append(byCommit[sha], j.Name)
		}
	}
	return byCommit
}

// missingFrom returns the changes of the default branch that the job's commit has, and that a deployed one lacks. known is
// false after an error, because a forced push may have removed that commit.
func (p *Planner) missingFrom(ctx context.Context, deployed string) (paths []string, known bool) {
	_, paths, known, err := p.dividePush(ctx, deployed)
	if err != nil || !known {
		return nil, false
	}

	base, err := p.mergeBase(ctx, p.work.Commit.SHA)
	if err != nil || base == "" {
		return nil, false
	}
	if p.contains(ctx, deployed, base) {
		return nil, true
	}

	base, err = p.mergeBase(ctx, deployed)
	return paths, base != "" && err == nil
}
