//go:build linux

package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

func snapshotConfirm() *cobra.Command {
	var r remote
	var yes bool
	cmd := &cobra.Command{
		Use:   "confirm",
		Short: "Confirm that a restored cluster has replaced its original",
		Long: `Resume pools, scheduled backups and deletions in the bucket, which are paused
after "narwhal snapshot restore" and "narwhal recover". Schedules, polls and
catch-up deploy without an approval again. Held jobs stay held.

The cluster then destroys the original's machines, and deletes old backups and
the bucket objects that it does not need. Never confirm a test copy.`,
		Example: `narwhal snapshot confirm --yes`,
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the original cluster no longer runs (required)")

	return r.command(cmd, func(ctx context.Context, _ []string) error {
		if !yes {
			return exit.Misuse("a confirmed test copy deletes the original's machines, backups and bucket objects; " +
				"if the original cluster no longer runs, add --yes")
		}

		if err := r.client.ConfirmRestore(ctx); err != nil {
			return err
		}

		r.infof("confirmed; nothing is paused; `narwhal approvals` lists any deployments that are still held")
		return nil
	})
}
