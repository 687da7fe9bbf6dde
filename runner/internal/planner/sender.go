package planner

// This file completes the leader's decision on whether a job has caused a build's event, with the facts that only git has.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/tokenuse"
	"github.com/codepr/narwhal/pipeline"
)

var errPushLoop = errors.New("too many builds in a row have followed the pushes of jobs, so this one does not run; " +
	"put [skip ci] in the message of a job's commit, or retry this build to run it")

// checkPushedCommits lets workflows start for a job's commit, if the ref has also got the commit of a person that has no
// build. A poll finds only the last of several pushes.
func (p *Planner) checkPushedCommits(ctx context.Context) error {
	if p.work.Workflow == nil || len(p.work.Workflow.Run.JobCommits) == 0 {
		return nil
	}
	if err := p.requireGit(); err != nil {
		return err
	}

	found, err := p.findOtherCommit(ctx)
	if err == nil && found == "" {
		return nil
	}

	p.work = new(*p.work)
	p.work.Workflow = new(*p.work.Workflow)
	run := &p.work.Workflow.Run
	run.SentByApp = false
	if err != nil {
		run.Doubt = fmt.Sprintf("a job has pushed this commit, and its parents are unknown (%v), so it could repeat a deployment", err)
		run.DoubtIfDeploys = true
		return nil
	}

	p.logf("workflows start although a job has pushed this commit, because it follows %.12s", found)
	return nil
}

// findOtherCommit returns a parent of the jobs' commits that is neither one of them nor built already, or "".
func (p *Planner) findOtherCommit(ctx context.Context) (string, error) {
	c, run := p.work.Commit, &p.work.Workflow.Run
	seen := []string{c.SHA, c.Before, c.Previous, run.JobBase}

	for queue := []string{c.SHA}; len(queue) > 0; queue = queue[1:] {
		parents, err := p.commitHeaders(ctx, queue[0], "parent")
		if err != nil {
			return "", err
		}

		for _, parent := range parents {
			switch {
			case slices.Contains(seen, parent):
			case slices.Contains(run.JobCommits, parent):
				seen = append(seen, parent)
				queue = append(queue, parent)
			default:
				return parent, nil
			}
		}
	}
	return "", nil
}

// checkSender returns an error if the jobs of workflows must not start, because another job may have caused the event.
// If a person may have caused it too, it marks them instead, and the state machine holds those that can publish.
func (p *Planner) checkSender(ctx context.Context, plan *pipeline.Pipeline) error {
	if p.work.Workflow == nil || p.work.Workflow.Run.Doubt == "" {
		return nil
	}

	run := &p.work.Workflow.Run
	startsJob := slices.ContainsFunc(plan.Jobs, func(j pipeline.Job) bool { return j.Skip == "" })
	if !startsJob || run.DoubtedAuthor != "" && p.hasOtherAuthor(ctx, run.DoubtedAuthor) {
		return nil
	}

	canHold := run.DoubtIfDeploys && clusterVersion(p.work) >= stateversion.SafeDefaults
	if !canHold || run.Repeats && !p.replacesPrevious(ctx) {
		return errors.New(run.Doubt + "; to run it anyway, retry the build")
	}

	for i := range plan.Jobs {
		j := &plan.Jobs[i]
		j.Doubted = true
		if j.Skip == "" && j.Deferred == nil && j.Workflow != nil && slices.Contains(run.DoubtedJobs, j.Workflow.Path()) {
			j.When.Manual = true
			j.Blocking = j.Environment == "" // it may be a test, whose result is required
		}
	}

	if p.work.FollowUp == nil {
		warning := pipeline.Error{Message: run.Doubt + "; if a person has pushed, approve the jobs that can publish"}
		plan.Warnings = slices.Insert(plan.Warnings, 0, warning)
	}
	return nil
}

// usesToken reports whether a step of a workflow's job names GITHUB_TOKEN, or is known to write. Every job gets the token,
// for its checkout and the defaults of actions. Tests would be held if that counted.
func (p *Planner) usesToken(j *pipeline.Job) bool {
	steps := tokenuse.Read(j.Workflow.Program)
	return steps.NamesToken || steps.Writes(p.work.Commit.Tag())
}

// markTokenUse sets jobspec.Spec.IgnoresToken in a plan of workflows. The state machine does not read their steps.
func (p *Planner) markTokenUse(plan *pipeline.Pipeline) {
	if p.work.Workflow == nil || clusterVersion(p.work) < stateversion.SafeDefaults {
		return
	}

	isStored := false
	for name := range p.secretNames() {
		isStored = isStored || strings.EqualFold(name, credential.ForgeTokenName)
	}

	for i := range plan.Jobs {
		if j := &plan.Jobs[i]; isStored && j.Workflow != nil && j.Deferred == nil {
			j.Workflow.IgnoresToken = !p.usesToken(j)
		}
	}
}

// replacesPrevious reports whether it is certain that the previous commit of the ref is no parent of the build's commit.
func (p *Planner) replacesPrevious(ctx context.Context) bool {
	c := &p.work.Commit
	if strings.Trim(c.Previous, "0") == "" || c.Tag() != "" || p.requireGit() != nil {
		return false
	}

	parents, err := p.commitHeaders(ctx, c.SHA, "parent")
	return err == nil && !slices.Contains(parents, c.Previous)
}

// hasOtherAuthor reports whether it is certain that neither the author nor the committer of the build's commit has a name.
func (p *Planner) hasOtherAuthor(ctx context.Context, name string) bool {
	if p.requireGit() != nil {
		return false
	}

	people, err := p.commitHeaders(ctx, p.work.Commit.SHA, "author", "committer")
	return err == nil && !slices.ContainsFunc(people, func(person string) bool { return strings.Contains(person, name) })
}

// commitHeaders returns the values of some keys in the git object of a commit.
func (p *Planner) commitHeaders(ctx context.Context, sha string, keys ...string) (values []string, _ error) {
	git, ok := p.cfg.Checkout.(objectReader)
	if !ok {
		return nil, errors.ErrUnsupported
	}

	object, err := git.CommitObject(ctx, withSHA(p.work.Commit, sha))
	if err != nil {
		return nil, err
	}

	headers, _, _ := strings.Cut(object, "\n\n")
	for line := range strings.SplitSeq(headers, "\n") {
		if key, value, _ := strings.Cut(line, " "); slices.Contains(keys, key) {
			values = append(values, value)
		}
	}
	return values, nil
}
