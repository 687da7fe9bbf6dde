package cli

import (
	"context"

	"github.com/spf13/cobra"
)

func forgetLostCommand() *cobra.Command {
	var r remote
	var accepted uint
	cmd := &cobra.Command{
		Use:   "forget-lost",
		Short: "Delete the archived builds that no node has",
		Long: `Remove lost segments from the build history. Backups are then complete again,
and the deletion of unneeded files resumes. All nodes must be online.

The builds do not return, even if you find a segment's file later. Without
--accept-lost-builds, the command deletes nothing and reports their number.`,
		Example: `narwhal build forget-lost --accept-lost-builds 256`,
		Args:    cobra.NoArgs,
	}
	cmd.Flags().UintVar(&accepted, "accept-lost-builds", 0, "number of lost builds that may be deleted")

	return r.command(cmd, func(ctx context.Context, _ []string) error {
		if err := r.client.ForgetLostBuilds(ctx, int(accepted)); err != nil {
			return err
		}

		r.infof("the history has no lost builds now")
		return nil
	})
}
