package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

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
build BUILD" shows the steps.`,
		Example: `narwhal approve 42.3
narwhal approve 42.3 --step deploy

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
	step := cmd.Flags().String("step", "", "`name` of the manual step (default: the job itself)")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		id, err := parseJobOrBuild(args[0])
		switch {
		case err != nil:
			return err
		case cmd.Flags().Changed("step") && *step == "":
			return exit.Misuse("--step is empty: want a step name")
		case *step != "":
			return r.decideStep(ctx, id, *step, approve)
		case id.Seq == 0:
			return r.decideFork(ctx, id.Build, approve)
		}
		decide := r.client.Reject
		if approve {
			decide = r.client.Approve
		}
		j, err := decide(ctx, id)
		if err != nil {
			return err
		}
		r.infof("job %s (%s) is %s", j.ID, j.Name, terminal.WithCause(j.Status, j.Cause))
		return nil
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
func (r *remote) decideFork(ctx context.Context, id fsm.BuildID, approve bool) error {
	b, err := r.client.Build(ctx, id)
	if err != nil {
		return err
	}
	if !b.Fork || len(b.Jobs) > 1 && b.ApprovedBy == "" {
		return exit.Misuse("build %d is not a fork's build that awaits approval: name one of its jobs, such as %d.1", id, id)
	}
	decide, decision := r.client.Reject, "rejected"
	if approve {
		decide, decision = r.client.Approve, "approved"
	}
	if _, err := decide(ctx, fsm.JobID{Build: id}); err != nil {
		return err
	}
	r.infof("%s build %d: commit %s on %s of %s", decision, id, terminal.Short(b.SHA), b.Ref, b.Repo)
	return nil
}

// decideStep approves or rejects a step of the job's current attempt. If a new attempt starts in the meantime, it
// needs its own approval.
func (r *remote) decideStep(ctx context.Context, id fsm.JobID, step string, approve bool) error {
	j, err := r.client.Job(ctx, id)
	if err != nil {
		return err
	}
	if len(j.Attempts) == 0 {
		return fmt.Errorf("cannot approve or reject step %s: job %s is %s and has not started; see `narwhal why %s`",
			step, id, j.Status, id)
	}
	j, err = r.client.DecideStep(ctx, id, j.Attempts[len(j.Attempts)-1].N, step, approve)
	if err != nil {
		return err
	}
	decision := "rejected"
	if approve {
		decision = "approved"
	}
	r.infof("step %s of job %s (%s) is %s", step, j.ID, j.Name, decision)
	return nil
}
