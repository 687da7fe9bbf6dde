package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// DeploymentPreview compares the commit of a job that awaits approval with the current deployment.
type DeploymentPreview struct {
	DeployedSHA   string             `json:"deployed_sha,omitempty" doc:"Commit of the current deployment; absent if there is none"`
	DeployedJob   *fsm.JobID         `json:"deployed_job,omitempty" doc:"Job of the current deployment"`
	Older         bool               `json:"older,omitempty" doc:"True if the job's commit is older than the deployed one"`
	Commits       []fsm.LoggedCommit `json:"commits,omitempty" doc:"Up to 30 commits that the job adds or, if older is true, removes"`
	MoreCommits   bool               `json:"more_commits,omitempty" doc:"True if commits may be incomplete"`
	NeedsRollback bool               `json:"needs_rollback,omitempty" doc:"True if an approval must be a rollback"`
	Warning       string             `json:"warning,omitempty" doc:"Present if the job would replace a newer commit without a rollback"`
}

// deploymentPreview returns nil unless the job has an environment, and it or one of its steps awaits approval.
func deploymentPreview(s *fsm.State, j *fsm.Job) *DeploymentPreview {
	if a, _ := j.Current(); j.Status != fsm.Held && len(a.PendingApprovals()) == 0 {
		return nil
	}
	p, ok := s.PreviewDeployment(j)
	if !ok {
		return nil
	}
	v := &DeploymentPreview{
		Older: p.Older, Commits: p.Commits, MoreCommits: p.More, NeedsRollback: p.NeedsRollback, Warning: p.Warning,
	}
	if d := p.Current; d != nil {
		v.DeployedSHA, v.DeployedJob = d.SHA, &d.Job
	}
	return v
}

// expectedRefusals warns about the deployments of the retry c that need a rollback. b is the build that runs it. If b
// has no plan yet, its jobs are presumed to be those of the retried build.
func expectedRefusals(s *fsm.State, b *fsm.Build, c *fsm.AddBuild) (warnings []Warning) {
	if c.Rollback {
		return stoppedDeployments(s, b)
	}
	if c.RetryOf == 0 {
		return nil
	}
	planned := b.ID
	if b.Jobs == 1 {
		planned = c.RetryOf
	}
	for j := range s.Jobs(planned) {
		env, ok := s.Environment(j.Repo, j.Environment())
		keptResult := planned == b.ID && (j.TakenFrom != nil || j.Status.Terminal() && j.Cause != fsm.CauseRejected)
		keptResult = keptResult || b.Replans && j.Status == fsm.Passed
		keptResult = keptResult || c.RetryRun != "" && !(fsm.WorkflowRun{File: c.RetryRun}).Has(j)
		if !ok || !env.RequireRollback || j.Spec.Skip != "" || keptResult {
			continue
		}
		if p, _ := s.PreviewDeployment(j); p.NeedsRollback || p.Older && planned != b.ID {
			warnings = append(warnings, Warning{Message: fmt.Sprintf(
				"job %s does not deploy to %s without a rollback: %s; to roll back, repeat the retry with --rollback",
				j.Name, env.Name, cmp.Or(p.Warning, "its commit is older than the deployed one"))})
		}
	}
	return warnings
}

// stoppedDeployments names the running jobs that the rollback in b is stopping.
func stoppedDeployments(s *fsm.State, b *fsm.Build) (warnings []Warning) {
	for j := range s.AllPlaced() {
		if j.Repo == b.Commit.Repo && j.Overtaken != "" {
			warnings = append(warnings, Warning{Message: fmt.Sprintf(
				"stopping job %s, which is deploying another commit to %s", j.ID, j.Environment())})
		}
	}
	return warnings
}

// check validates the options of an approval or rejection. The length of the comment is limited by its tag.
func (in *decisionInput) check(approve bool) error {
	switch {
	case !utf8.ValidString(in.Comment) || strings.ContainsFunc(in.Comment, display.Hidden):
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"comment: write one line of UTF-8 text, without control or invisible characters")
	case in.Rollback && !approve:
		return problem(http.StatusUnprocessableEntity, CodeInvalid, "rollback: applies only to an approval; omit it")
	}
	return nil
}

// checkSelfApproval returns a 403 Problem if the job's environment forbids the caller to approve the job, because the
// commit or the build is the caller's own.
func checkSelfApproval(ctx context.Context, s *fsm.State, j *fsm.Job) error {
	env, ok := s.Environment(j.Repo, j.Environment())
	if !ok || !env.ForbidSelfApproval {
		return nil
	}
	caller := callerOf(ctx)
	names := []string{caller.Name}
	if p, ok := s.Person(caller.PersonID); ok {
		names = append(names, p.Profile.Login, p.Profile.Email, rerunUser(p.Profile.Login))
	}
	for b, ok := s.Build(j.ID.Build); ok; b, ok = s.Build(b.Upstream.Job.Build) {
		if role := involvement(b, names); role != "" {
			return problem(http.StatusForbidden, CodeForbidden,
				"%s cannot approve job %s: environment %s forbids self-approval, and you %s build %d; ask another approver",
				caller.Name, j.ID, env.Name, role, b.ID)
		}
		if b.Upstream == nil {
			break
		}
	}
	return nil
}

// involvement says what the user with the given names did for a build, as a verb phrase. It returns "" for nothing.
func involvement(b *fsm.Build, names []string) string {
	isUser := func(name string) bool {
		return name != "" && slices.ContainsFunc(names, func(own string) bool { return strings.EqualFold(own, name) })
	}
	authors := []string{b.Commit.Author}
	if h := b.History; h != nil && len(h.Log) > 0 { // a request can claim another author
		authors = slices.Concat(authors, h.Emails, []string{h.Log[0].Author})
	}
	switch {
	case isUser(b.By) || slices.ContainsFunc(b.StartedBy, isUser):
		return "started or retried"
	case isUser(b.Commit.Pusher):
		return "pushed the commit of"
	case slices.ContainsFunc(authors, isUser):
		return "wrote the commit of"
	}
	return ""
}
