//go:build linux

package main

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
	"github.com/codepr/narwhal/internal/node"
)

func nodeCommand() *cobra.Command {
	var cfg nodeFlags
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Run a node, which bootstraps or joins a cluster",
		Long: `Run a node. With an empty data directory and without --join, the node bootstraps
a new cluster and prints the command that starts the next node. After the first
start, the data directory determines the cluster, and --join only helps to find
the other nodes.

Every flag can also be set as an environment variable, such as NARWHAL_DATA_DIR
for --data-dir.`,
		Example: `# Start the first node
narwhal node

# Add a node, with a copy of the join-token file from the first node
narwhal node --join rack-1 --token-file join-token

# Add a node that finds the token's cluster on the subnet
narwhal node --join auto --token-file join-token

# Start all nodes alike, with a token from "narwhal keys bootstrap-token"
narwhal node --join rack-1,rack-2,rack-3 --token-file token

# Accept webhooks, and offer only part of the host to jobs
narwhal node --webhook-secret-file webhook-secret --cpu 4 --memory 8Gi`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.FromEnvironment(cmd); err != nil {
				return err
			}
			cfg.Worker.Executor.RequireFirewall = cfg.Worker.Executor.Firewall && cmd.Flags().Changed("job-firewall")
			if err := cfg.complete(); err != nil {
				return exit.Misuse("%w", err)
			}
			return runNode(cmd.Context(), cfg.Config, cfg.log)
		},
	}
	cfg.register(cmd.Flags())
	help.SetCommonFlags(cmd, "data-dir", "name", "listen", "url", "tls", "join", "token-file", "cpu", "memory", "label")
	return cmd
}

// runNode adds the settings that come from the process to cfg, and runs the node.
func runNode(ctx context.Context, cfg node.Config, logFlags flags.Log) (err error) {
	cfg.Version, cfg.Worker.Git.Env = version, checkout.Environment(os.Getenv)
	if cfg.Worker.Executor.Binary, err = executable(); err != nil {
		return err
	}
	if err := readTestVariables(&cfg.Cluster); err != nil {
		return err
	}
	log := logFlags.New(os.Stderr)
	raisePriority(log)
	err = node.Run(ctx, cfg, thisProcess(), log)
	// A restart cannot fix these errors, so the exit status tells the service manager not to try.
	for _, permanent := range []error{
		cluster.ErrWrongCluster, cluster.ErrLeft, cluster.ErrSuperseded, cluster.ErrDamaged, cluster.ErrDuplicateNode,
		cluster.ErrKeysRotated,
		cluster.ErrProtocol, cluster.ErrUnreadableEntry,
	} {
		if errors.Is(err, permanent) {
			return exit.Error{Code: exit.NoRestart, Err: err}
		}
	}
	return err
}
