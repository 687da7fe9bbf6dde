//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/internal/backup"
	"github.com/codepr/narwhal/replica"
)

func recoverCommand() *cobra.Command {
	var dir string
	var yes, rejoin bool
	logFlags := flags.Log{Level: "info", Format: "text"}
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover a cluster that has lost its majority",
		Long: `Make this node the only voter of a new generation of its cluster. Use this only
after a majority of the voters is permanently lost.

Stop all nodes, then run the command on the surviving voter with the newest
log in "narwhal status", or on the survivor of two nodes. Changes not
replicated to this node are lost. Then start all nodes. The others set aside
their Raft logs and rejoin with their files.

Pools, scheduled backups and deletions in the bucket are paused until you run
"narwhal snapshot confirm".

A node whose log has changes from after the recovery or restore exits instead.
Run the command with --rejoin on that node to discard those changes.`,
		Example: `narwhal recover --data-dir /var/lib/narwhal --yes`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.FromEnvironment(cmd); err != nil {
				return err
			}
			if rejoin {
				return rejoinGeneration(cmd, dir, yes, logFlags)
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
			warnAboutOwner(cmd, dir)
			fmt.Fprintln(cmd.ErrOrStderr(), "narwhal:", backup.ConfirmationNotice)
			fmt.Fprintf(cmd.OutOrStdout(),
				"node %s is the only voter of cluster %s, generation %d; start it with `narwhal node`\n",
				id.NodeID, id.ClusterID, id.Generation)
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "/var/lib/narwhal", "data `directory` of the surviving node")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the other voters are permanently lost (required)")
	cmd.Flags().BoolVar(&rejoin, "rejoin", false,
		"set aside this node's Raft log, to follow a cluster that was recovered or restored on another node")
	return cmd
}

func rejoinGeneration(cmd *cobra.Command, dir string, yes bool, logFlags flags.Log) error {
	if !yes {
		return exit.Misuse("rejoining discards the changes that only this node's Raft log has; confirm with --yes")
	}
	id, err := cluster.Rejoin(dir, logFlags.New(os.Stderr))
	if errors.Is(err, cluster.ErrLocked) {
		return fmt.Errorf("%w: stop the node first", err)
	}
	if err == nil {
		warnAboutOwner(cmd, dir)
		fmt.Fprintf(cmd.OutOrStdout(), "node %s follows generation %d; start it with `narwhal node`\n",
			id.NodeID, id.Generation)
	}
	return err
}

func warnAboutOwner(cmd *cobra.Command, dir string) {
	if warning := backup.OwnerWarning(dir); warning != "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "narwhal: warning: %s\n", warning)
	}
}
