package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func approveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "approve JOB|BUILD",
		Short: "Approve a manual job or step, or the build of a fork",
		Long: `Approve a job that is awaiting approval because it has "when: manual" or its
environment has approvers. With --step, approve a manual step of a running job
instead.

With a build's number, approve the commit of a pull request from a fork. The
approval covers only that commit.

"narwhal jobs --status held" lists the jobs that await approval, and "narwhal
build BUILD" shows the steps, the deployed commit and the commits in between.`,
		Example: `narwhal approve 42.3
narwhal approve 42.3 --step deploy

# Deploy an older commit than the current one
narwhal approve 40.3 --rollback --comment "42 breaks the login"

# Build the commit of a fork
narwhal approve 43`,
		Args: cobra.ExactArgs(1),
	}
	return decideCommand(cmd, true)
}

func rejectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reject JOB|BUILD",
		Short: "Reject a manual job or step, or the build of a fork",
		Long: `Reject a job that is awaiting approval, which ends the job. With --step, reject
a manual step of a running job, which fails that step.

With a build's number, reject the commit of a pull request from a fork.`,
		Example: `narwhal reject 42.3
narwhal reject 42.3 --step deploy`,
		Args: cobra.ExactArgs(1),
	}
	return decideCommand(cmd, false)
}

func decideCommand(cmd *cobra.Command, approve bool) *cobra.Command {
	var r remote
	d := client.Decision{Approve: approve}
	cmd.Flags().StringVar(&d.Step, "step", "", "`name` of the manual step (default: the job itself)")
	cmd.Flags().StringVar(&d.Comment, "comment", "", "one line of text to record with the decision; up to 500 characters")
	if approve {
		addRollbackFlag(cmd, &d.Rollback)
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		id, err := parseJobOrBuild(args[0])
		switch {
		case err != nil:
			return err
		case cmd.Flags().Changed("step") && d.Step == "":
			return exit.Misuse("--step is empty: want a step name")
		case id.Seq == 0 && d.Step == "":
			return r.decideFork(ctx, id.Build, d)
		}
		return r.decideJob(ctx, id, d)
	})
}

// parseJobOrBuild parses a job ID. A build's number stands for its plan job.
func parseJobOrBuild(text string) (fsm.JobID, error) {
	if build, err := parseBuild(text); err == nil {
		return fsm.JobID{Build: build}, nil
	}
	id, err := fsm.ParseJobID(text)
	if err != nil {
		return id, exit.Misuse("%w", err)
	}
	return id, nil
}

// decideFork approves or rejects the commit of a fork's build.
func (r *remote) decideFork(ctx context.Context, id fsm.BuildID, d client.Decision) error {
	b, err := r.client.Build(ctx, id)
	if err != nil {
		return err
	}
	if !b.Fork || len(b.Jobs) > 1 && b.ApprovedBy == "" {
		return exit.Misuse("build %d is not a fork's build that awaits approval: name one of its jobs, such as %d.1", id, id)
	}
	if _, err := r.client.Decide(ctx, fsm.JobID{Build: id}, d); err != nil {
		return err
	}
	r.infof("%s build %d: commit %s on %s of %s", decisionText(d), id, terminal.Short(b.SHA), b.Ref, b.Repo)
	return nil
}

// decideJob approves or rejects a job, or a step of its current attempt. If a new attempt starts in the meantime, it
// needs its own approval.
func (r *remote) decideJob(ctx context.Context, id fsm.JobID, d client.Decision) error {
	j, err := r.client.Job(ctx, id)
	if err != nil {
		return err
	}
	if d.Step != "" {
		if len(j.Attempts) == 0 {
			return fmt.Errorf("cannot approve or reject step %s: job %s is %s and has not started; see `narwhal why %s`",
				d.Step, id, j.Status, id)
		}
		d.Attempt = j.Attempts[len(j.Attempts)-1].N
	}
	if p := j.Deployment; d.Approve && p != nil {
		if p.NeedsRollback || d.Rollback {
			p.NeedsRollback, p.Warning = false, "" // the user knows, or the error will say so
		}
		for _, line := range deploymentPreview(&j) {
			r.infof("%s", line)
		}
	}
	if j, err = r.client.Decide(ctx, id, d); err != nil {
		return err
	}
	if d.Step == "" {
		r.infof("job %s (%s) is %s", j.ID, j.Name, terminal.WithCause(j.Status, j.Cause))
	} else {
		r.infof("step %s of job %s (%s) is %s", d.Step, j.ID, j.Name, decisionText(d))
	}
	return nil
}

func decisionText(d client.Decision) string {
	if d.Approve {
		return "approved"
	}
	return "rejected"
}

// addRollbackFlag adds the flag that allows the deployment of an older commit.
func addRollbackFlag(cmd *cobra.Command, rollback *bool) {
	cmd.Flags().BoolVar(rollback, "rollback", false, "allow the deployment of an older commit than the current one")
}
