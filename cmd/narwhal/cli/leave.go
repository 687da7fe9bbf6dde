package cli

import (
	"context"

	"github.com/spf13/cobra"
)

func leaveCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Remove a node from the cluster permanently",
		Long: `Remove the node at --addr from the cluster permanently. By default this is the
node on this host. The node waits for its jobs to finish. Other nodes then take
over its roles as voter and leader, and its process exits.

To take a node offline temporarily, stop its process instead.`,
		Example: `narwhal leave
narwhal leave --addr http://rack-2:9797`,
		Args: cobra.NoArgs,
	}
	return r.command(cmd, func(ctx context.Context, _ []string) error {
		left, err := r.client.Leave(ctx)
		if err == nil {
			r.infof("node %s has left the cluster", left.Node)
		}
		return err
	})
}
