package cli

import (
	"context"

	"github.com/spf13/cobra"
)

func cancelCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "cancel BUILD",
		Short: "Cancel a build",
		Long: `Cancel a build. The command does not wait for running jobs to stop; use "narwhal
build --wait BUILD" for that.`,
		Example: `narwhal cancel 42`,
		Args:    cobra.ExactArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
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
