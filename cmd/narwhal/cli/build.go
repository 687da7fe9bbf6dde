package cli

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/display"
)

func buildCommand() *cobra.Command {
	var r remote
	var wait bool
	cmd := &cobra.Command{
		Use:   "build BUILD",
		Short: "Show a build with its jobs and steps",
		Long: `Show a build with its jobs, attempts and steps, their durations, and the jobs'
outputs and summaries. For the first five jobs that failed, it begins with the
cause: failed tests, annotations and the lines around the first error.

With --wait, first wait for the build to finish, and print why any job stays
queued. The exit status is then 0 if the build passed, and 1 if it did not or if
nothing ran. The wait includes approvals, unless another job has failed.`,
		Example: `narwhal build 42

# Deploy only if the build passes
narwhal build 42 --wait && ./deploy.sh

# Print only the status
narwhal build 42 --template '{{.status}}'`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVarP(&wait, "wait", "w", false, "wait for the build to finish, and exit with 1 unless it passed")
	cmd.AddCommand(testsCommand(), coverageCommand(), timelineCommand(), criticalPathCommand(), pipelineFileCommand(),
		forgetLostCommand())
	return r.buildQuery(cmd, func(ctx context.Context, id fsm.BuildID) error {
		b, err := r.client.Build(ctx, id)
		if err == nil && wait && !b.Status.Terminal() {
			err = r.followBuild(ctx, id, untilResult, func(latest api.Build) {
				b = latest
				r.showBuildProgress(b)
			})
		}
		if err != nil {
			return err
		}
		if err := r.print(b, func(w io.Writer) {
			showBuild(w, b)
			showOutputs(w, b.Jobs)
			showInputs(w, b.Inputs, r.declaredInputs(ctx, b))
			showCauses(w, r.causes(ctx, b))
		}); err != nil {
			return err
		}
		if wait {
			if b.Outcome == fsm.Skipped || b.Outcome == fsm.AwaitingApproval {
				r.printLines(resultLines(&b))
			}
			return buildExitError(b)
		}
		return nil
	})
}

// detailsTimeout limits the wait for each optional part of a build's output: its causes and its declared inputs.
const detailsTimeout = 5 * time.Second

// declaredInputs returns the inputs that a build's file declares, or none if they are not available right now.
func (r *remote) declaredInputs(ctx context.Context, b api.Build) api.DeclaredInputs {
	if len(b.Jobs) == 0 || !b.Jobs[0].Status.Terminal() { // the plan job has not read the file yet
		return api.DeclaredInputs{}
	}
	ctx, cancel := context.WithTimeout(ctx, detailsTimeout)
	defer cancel()
	inputs, _ := r.client.TryInputs(ctx, b.ID)
	return inputs
}

// buildQuery completes a command that prints something about the build in its argument.
func (r *remote) buildQuery(cmd *cobra.Command, run func(context.Context, fsm.BuildID) error) *cobra.Command {
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		id, err := parseBuild(args[0])
		if err != nil {
			return err
		}
		return run(ctx, id)
	}))
}

func parseBuild(text string) (fsm.BuildID, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil || id == 0 {
		return 0, exit.Misuse("build %q: want a number, such as 42; `narwhal builds` lists them", text)
	}
	return fsm.BuildID(id), nil
}

func showBuild(w io.Writer, b api.Build) {
	terminal.Row(w, fmt.Sprintf("build %d", b.ID), buildOutcome(&b, b.Cause))
	terminal.Row(w, "repo", b.Repo)
	terminal.Row(w, "commit", b.SHA+" "+b.Message)
	terminal.Row(w, "ref", b.Ref)
	if b.SourceBranch != "" {
		terminal.Row(w, "branch", b.SourceBranch)
	}
	if b.Action != "" {
		terminal.Row(w, "event", fmt.Sprintf("%s (%s)", b.Event, b.Action))
	}
	if b.Subject != "" {
		terminal.Row(w, "about", b.Subject)
	}
	if b.WhenEvent != "" {
		terminal.Row(w, "event", fmt.Sprintf("%s, with the conditions of %s", b.Event, b.WhenEvent))
	}
	if b.Workflow != "" && len(b.Runs) == 0 {
		terminal.Row(w, "workflow", b.Workflow)
	}
	if b.Fork && (b.Action == "" || b.PullRequest != 0) {
		terminal.Row(w, "source", "a fork")
	}
	if b.Verification != "" {
		terminal.Row(w, "trust", fmt.Sprintf("%s (%s)", b.Trust, b.Verification))
	}
	terminal.Row(w, "queued", b.CreatedAt.Local().Format(time.DateTime)+" ("+terminal.Age(b.CreatedAt)+" ago)")
	terminal.Row(w, "duration", buildDuration(&b))
	if b.Merge.SHA != "" {
		terminal.Row(w, "merged with", "base commit "+b.Merge.Base)
	}
	if b.RetryOf != 0 {
		terminal.Row(w, "retry of", b.RetryOf)
	}
	if by := b.TriggeredBy; by != nil {
		terminal.Row(w, "triggered by", fmt.Sprintf("job %s of %s (narwhal build %d)", by.Job, by.Repo, by.Job.Build))
	}
	if b.ApprovedBy != "" {
		terminal.Row(w, "approved by", b.ApprovedBy)
	}
	showReason(w, statustext.Reason(b.Reason))
	if b.Outcome == fsm.Skipped && b.NotRunHere == 0 {
		showReason(w, "nothing ran: its conditions excluded every job")
	}
	for _, warning := range b.Warnings {
		terminal.Row(w, terminal.Warning("warning"), warning.String())
	}
	showRuns(w, b.Runs)
	showJobs(w, b)
}

// showJobs prints the jobs of a build, with their attempts and steps.
func showJobs(w io.Writer, b api.Build) {
	fmt.Fprintln(w)
	terminal.Row(w, "JOB", "NAME", "STATUS", "NODE", "DURATION", "EXIT", "CPU", "MEMORY")
	for _, j := range b.Jobs {
		terminal.Row(w, j.ID, nameWithTitle(&j), terminal.Marked(j.Status, jobStatus(&j)), "",
			terminal.Took(j.StartedAt, j.EndedAt), "", "", "")
		showAttempts(w, &j)
	}
	for _, j := range b.Jobs {
		if detail := statustext.Detail(j.Cause, j.Reason); detail != "" && j.Reason != b.Reason {
			showReason(w, j.Name+": "+detail)
		}
		showOutage(w, &j)
		showChangeOfCommit(w, &j)
		showLogWarnings(w, &j)
		if len(j.RetrySteps) > 0 && b.Status.Terminal() {
			step := fsm.ShellQuote(j.RetrySteps[len(j.RetrySteps)-1])
			terminal.Row(w, "checkpoint", fmt.Sprintf("%s: narwhal retry %s --from-step %s", j.Name, j.ID, step))
		}
		if t := j.Trigger; t != nil && t.Build != 0 {
			terminal.Row(w, "triggered", fmt.Sprintf("%s: build %d of %s (narwhal build %d)", j.Name, t.Build, t.Repo, t.Build))
		}
		for _, s := range j.Suggestions {
			terminal.Row(w, "suggestion", fmt.Sprintf("%s: %s Set resources.%s to %s or auto.", j.Name, s.Reason, s.Key, s.Value))
		}
		if j.Comment != "" {
			terminal.Row(w, "comment", j.Name+": "+j.Comment)
		}
		for _, line := range approvalHints(&j) {
			terminal.Row(w, "approval", line)
		}
	}
}

// nameWithTitle returns a job's name, and its title if that says more.
func nameWithTitle(j *api.Job) string {
	if title := statustext.JobTitle(j.Name, j.Title); title != "" {
		return j.Name + ": " + title
	}
	return j.Name
}

// showLogWarnings prints which logs of a job are incomplete or have one copy.
func showLogWarnings(w io.Writer, j *api.Job) {
	for _, a := range j.Attempts {
		log := fmt.Sprintf("%s: the log of attempt %d", j.Name, a.N)
		switch {
		case j.AttemptTitle(a.N) == "":
		case a.LogMissingBytes > 0:
			terminal.Row(w, terminal.Warning("warning"), fmt.Sprintf("%s lacks %d bytes", log, a.LogMissingBytes))
		case a.LogOneCopy:
			terminal.Row(w, terminal.Warning("warning"), log+" has one copy; it is copied when a second node is reachable")
		}
	}
}

// showReason prints a reason with one row per line. A reason has several lines if it lists the errors of a pipeline
// file.
func showReason(w io.Writer, text string) {
	if text == "" {
		return
	}
	for line := range strings.SplitSeq(text, "\n") {
		terminal.Row(w, "reason", line)
	}
}

// stepStatus formats a step's result and its number of tries.
func stepStatus(s fsm.StepResult) string {
	text := terminal.WithCause(s.Status, s.Cause)
	if s.Allowed {
		text += ", failure allowed"
	}
	if s.Restored {
		text += ", restored"
	}
	if s.Tries > 1 {
		text += fmt.Sprintf(", %d tries", s.Tries)
	}
	return text
}

func formatCPUTime(d time.Duration) string {
	if d == 0 {
		return ""
	}
	if d < 100*time.Millisecond {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(10 * time.Millisecond).String()
}

func peakMemoryCell(bytes int64) string {
	if bytes == 0 {
		return ""
	}
	return display.Bytes(bytes)
}

func formatExitCode(status fsm.Status, code int) string {
	if status != fsm.Failed {
		return ""
	}
	return strconv.Itoa(code)
}
