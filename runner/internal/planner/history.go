package planner

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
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
	triggers := false
	for i := range plan.Jobs {
		j := &plan.Jobs[i]
		if j.Environment != "" && j.Skip == "" {
			p.addDeployed(deployed, j.Environment, j.Name)
		}
		triggers = triggers || (j.Trigger != nil || j.Generate.AllowsTriggers()) && j.Skip == ""
		if j.Workflow != nil {
			for _, name := range j.Workflow.Environments {
				p.addDeployed(deployed, name, j.Name)
			}
		}
	}
	c := p.work.Commit
	git, ok := p.cfg.Checkout.(historyReader)
	deploys := len(deployed) > 0 && p.work.Deployed != nil
	if !ok || !deploys && !triggers && !p.followsEarlierCommit() && !p.isPolledSkip(ctx) || p.plansFork() {
		return nil, nil //nolint:nilnil // the plan cannot deploy
	}
	if err := p.requireGit(); err != nil {
		return nil, err
	}
	history, err := git.History(ctx, c)
	if err != nil {
		return nil, err
	}

	if p.work.StateVersion >= stateversion.SafeDefaults {
		history.Jobs = p.deployingJobs(plan)
	}
	if c.Bundle != "" { // a bundle has no remote from which to fetch a deployed commit
		return history, nil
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

// isPolledSkip reports whether the push has a skip marker, and had no webhook. The leader then looks in its history for
// the commits of other pushes. The caller has called commitText, which fetches such a commit.
func (p *Planner) isPolledSkip(ctx context.Context) bool {
	c := &p.work.Commit
	return c.Message+c.Author == "" && p.skipMarker(ctx) != ""
}

// followsEarlierCommit reports whether the build follows a passed run of another commit, and may pass that run's files to a
// deployment. The leader then chooses the build's commit from its history.
func (p *Planner) followsEarlierCommit() bool {
	c := &p.work.Commit
	if c.Activity == nil || c.Activity.Run == nil || p.work.StateVersion < stateversion.SafeDefaults {
		return false
	}

	run := c.Activity.Run
	return run.Conclusion == activity.Success && run.SHA != c.SHA && run.PullRequest == 0
}

// addDeployed adds the current commit of an environment, and those that a job or the jobs that it adds have deployed.
func (p *Planner) addDeployed(commits map[string]bool, environment, job string) {
	commits[p.work.Deployed[environment]] = true
	for key, sha := range p.work.Deployed {
		if strings.HasPrefix(key, environment+"\n"+job) {
			commits[sha] = true
		}
	}
}

// deployingJobs returns fsm.CommitHistory.Jobs. The plan lacks the details of a skipped job, so each is listed.
func (p *Planner) deployingJobs(plan *pipeline.Pipeline) (names []string) {
	names = slices.Clone(p.idle[:min(len(p.idle), fsm.MaxBuildJobs)])
	for i := range plan.Jobs {
		j := &plan.Jobs[i]
		isUnknown := j.Deferred != nil || j.Skip != ""
		if j.Environment != "" || j.Trigger != nil || isUnknown {
			names = append(names, j.Name)
		}
		if j.Generate != nil || j.Workflow != nil && isUnknown {
			names = append(names, j.Name+"/")
		}
	}
	return names
}
