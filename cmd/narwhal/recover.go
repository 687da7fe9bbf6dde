package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/replica"
)

func recoverCommand() *cobra.Command {
	var dir string
	var yes bool
	logFlags := flags.Log{Level: "info", Format: "text"}
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover a cluster that has lost its majority",
		Long: `Make this node the only voter of a new generation of its cluster. Use this only
after a majority of the voters is permanently lost.

Stop all nodes, then run the command on the surviving voter with the highest
applied index. Changes not replicated to this node are lost. If the other nodes
return, the cluster rejects them.`,
		Example: `narwhal recover --data-dir /var/lib/narwhal --yes`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.FromEnvironment(cmd); err != nil {
				return err
			}
			if !yes {
				return exit.Misuse("recovery can lose builds that were not replicated to this node; " +
					"confirm with --yes that those nodes are permanently lost")
			}
			id, err := cluster.Recover(cluster.Config{DataDir: dir}, replica.New(), logFlags.New(os.Stderr))
			if errors.Is(err, cluster.ErrLocked) {
				return fmt.Errorf("%w: stop the node first", err)
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(),
				"node %s is the only voter of cluster %s, generation %d; start it with `narwhal node`\n",
				id.NodeID, id.ClusterID, id.Generation)
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "/var/lib/narwhal", "data `directory` of the surviving node")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the other voters are permanently lost (required)")
	return cmd
}
