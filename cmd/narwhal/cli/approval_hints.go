package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// jobStatus formats a job's status, including the steps that await approval.
func jobStatus(j *api.Job) string {
	text := terminal.Plain(statustext.Of(j.Status, j.Cause, j.Reason))
	if j.Allowed && (j.Status == fsm.Failed || j.Status == fsm.Errored) {
		text += ", failure allowed"
	}
	if source := cmp.Or(j.ReusedFrom, j.TakenFrom); source != nil {
		text += ", reused from job " + source.String()
	}
	switch n := len(j.Waiting); {
	case n == 1:
		text += ", step " + j.Waiting[0] + " is awaiting approval"
	case n > 1:
		text += ", steps " + strings.Join(j.Waiting, ", ") + " are awaiting approval"
	}
	return text
}

// approvalHints returns one line for the job and for each of its steps that awaits approval. Each line includes the
// command that approves it.
func approvalHints(j *api.Job) []string {
	var lines []string
	switch {
	case j.Status == fsm.Held && j.Kind == fsm.KindPlan:
		lines = append(lines, fmt.Sprintf("build %d is from a fork and is awaiting approval: narwhal approve %[1]d", j.Build))
	case j.Refusal != "":
		lines = append(lines, fmt.Sprintf("job %s (%s) cannot be approved: %s",
			j.ID, terminal.Plain(j.Name), terminal.Plain(j.Refusal)))
	case len(j.Approvers) > 0:
		lines = append(lines, fmt.Sprintf("job %s (%s) is awaiting approval by %s: %s", j.ID, terminal.Plain(j.Name),
			terminal.Plain(strings.Join(j.Approvers, " or ")), fsm.ApproveCommand(j.ID.String(), "")))
	case j.Status == fsm.Held:
		lines = append(lines, fmt.Sprintf("job %s (%s) is awaiting approval: %s",
			j.ID, terminal.Plain(j.Name), fsm.ApproveCommand(j.ID.String(), "")))
	}
	for _, step := range j.Waiting {
		lines = append(lines, fmt.Sprintf("step %s of job %s (%s) is awaiting approval: %s",
			terminal.Plain(step), j.ID, terminal.Plain(j.Name), terminal.Plain(fsm.ApproveCommand(j.ID.String(), step))))
	}
	if j.Refusal != "" {
		return lines
	}
	return append(lines, deploymentPreview(j)...)
}

// deploymentPreview returns the lines that compare a job that awaits approval with the current deployment.
func deploymentPreview(j *api.Job) []string {
	p := j.Deployment
	if p == nil {
		return nil
	}
	lines := []string{previewHeading(j)}
	for _, c := range p.Commits {
		lines = append(lines, terminal.Plain(fmt.Sprintf("  %s %s (%s)", terminal.Short(c.SHA), c.Message, c.Author)))
	}
	if p.MoreCommits && len(p.Commits) > 0 {
		lines = append(lines, "  and possibly more")
	}
	switch {
	case p.NeedsRollback:
		lines = append(lines, fmt.Sprintf("job %s needs --rollback: %s", j.ID, terminal.Plain(p.Warning)))
	case p.Warning != "":
		lines = append(lines, "warning: "+terminal.Plain(p.Warning))
	}
	return lines
}

func previewHeading(j *api.Job) string {
	p := j.Deployment
	if p.DeployedJob == nil {
		return fmt.Sprintf("job %s is the first deployment to %s", j.ID, j.Environment)
	}
	deployed := fmt.Sprintf("%s has commit %s, from job %s", j.Environment, terminal.Short(p.DeployedSHA), p.DeployedJob)
	switch {
	case len(p.Commits) > 0 && p.Older:
		return fmt.Sprintf("%s; job %s removes:", deployed, j.ID)
	case len(p.Commits) > 0:
		return fmt.Sprintf("%s; job %s adds:", deployed, j.ID)
	case p.MoreCommits:
		return deployed + "; the commits in between were not recorded"
	}
	return deployed
}

// approvalReporter prints the approval hints of a followed build, once per attempt.
type approvalReporter struct {
	infof   func(format string, args ...any)
	printed map[hintKey]bool
}

type hintKey struct {
	attempt int // the job's latest attempt
	line    string
}

func (a *approvalReporter) report(b api.Build) {
	if a.printed == nil {
		a.printed = make(map[hintKey]bool)
	}
	for i := range b.Jobs {
		j := &b.Jobs[i]
		for _, line := range approvalHints(j) {
			if key := (hintKey{len(j.Attempts), line}); !a.printed[key] {
				a.printed[key] = true
				a.infof("%s", line)
			}
		}
	}
}
