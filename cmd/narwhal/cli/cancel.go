package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

func cancelCommand() *cobra.Command {
	var r remote
	var workflow string
	cmd := &cobra.Command{
		Use:   "cancel BUILD | JOB",
		Short: "Cancel a build, one of its workflows or one job",
		Long: `Cancel a build, one of its workflows or one job. If you cancel a job, the jobs
that require it to pass are canceled too. The others continue, and the build
does not pass.

The command does not wait for running jobs to stop; use "narwhal build --wait
BUILD" for that.`,
		Example: `narwhal cancel 42

# Cancel only one workflow
narwhal cancel 42 --workflow nightly.yml

# Cancel only one job
narwhal cancel 42.3`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&workflow, "workflow", "", "cancel only the workflow with this `file` or name")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if err := checkWorkflowFlag(cmd, args[0]); err != nil {
			return err
		}
		if isJobID(args[0]) {
			return r.cancelJob(ctx, args[0])
		}
		id, err := parseBuild(args[0])
		if err != nil {
			return err
		}
		if workflow != "" {
			return r.cancelRun(ctx, id, workflow)
		}

		b, err := r.client.CancelBuild(ctx, id)
		if err != nil {
			return err
		}
		if b.Status.Terminal() {
			r.infof("build %d is %s", b.ID, b.Status)
		} else {
			r.infof("canceling build %d; wait for it to stop with `narwhal build --wait %d`", b.ID, b.ID)
		}
		return nil
	})
}

// isJobID reports whether an argument names a job, such as 42.3, and not a build.
func isJobID(arg string) bool { return strings.Contains(arg, ".") }

// checkWorkflowFlag rejects --workflow for a job. It also rejects an empty value, which would select the whole build.
func checkWorkflowFlag(cmd *cobra.Command, arg string) error {
	switch flag := cmd.Flags().Lookup("workflow"); {
	case !flag.Changed:
		return nil
	case isJobID(arg):
		return exit.Misuse("--workflow applies only to a build; remove it, or name the job's build")
	case flag.Value.String() == "":
		return exit.Misuse("--workflow needs the file or name of a workflow; `narwhal build %s` lists them", arg)
	}
	return nil
}

func (r *remote) cancelRun(ctx context.Context, id fsm.BuildID, workflow string) error {
	b, err := r.client.CancelRun(ctx, id, workflow)
	if err != nil {
		return err
	}

	run, _ := (&fsm.Build{Runs: b.Runs}).Run(workflow)
	if label := terminal.Plain(statustext.RunLabel(run)); run.Status.Terminal() {
		r.infof("%s of build %d is %s", label, id, run.Status)
	} else {
		r.infof("canceling %s; follow it with `narwhal logs -f %d`", label, id)
	}
	return nil
}

func (r *remote) cancelJob(ctx context.Context, arg string) error {
	id, err := fsm.ParseJobID(arg)
	if err != nil {
		return exit.Misuse("%w", err)
	}
	j, err := r.client.CancelJob(ctx, id)
	if err != nil {
		return err
	}
	if j.Status.Terminal() {
		r.infof("job %s (%s) is %s", j.ID, j.Name, j.Status)
	} else {
		r.infof("canceling job %s (%s); wait for it to stop with `narwhal logs -f %s`", j.ID, j.Name, j.ID)
	}
	return nil
}
