package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/fsm"
)

func cancelCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "cancel BUILD | JOB",
		Short: "Cancel a build or one job",
		Long: `Cancel a build or one job. If you cancel a job, the jobs that require it to pass
are canceled too, the others continue, and the build does not pass.

The command does not wait for running jobs to stop; use "narwhal build --wait
BUILD" for that.`,
		Example: `narwhal cancel 42

# Cancel only one job
narwhal cancel 42.3`,
		Args: cobra.ExactArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if isJobID(args[0]) {
			return r.cancelJob(ctx, args[0])
		}
		id, err := parseBuild(args[0])
		if err != nil {
			return err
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
