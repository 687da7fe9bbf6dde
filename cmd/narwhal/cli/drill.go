//go:build linux

package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/drill"
	"github.com/codepr/narwhal/cmd/narwhal/internal/durationflag"
)

// drillFlags holds the flags of `narwhal drill`.
type drillFlags struct {
	yes       bool
	partition bool
	local     localDrill
	drill     drill.Config
}

func drillCommand() *cobra.Command {
	var r remote
	var f drillFlags
	cmd := &cobra.Command{
		Use:   "drill",
		Short: "Test failover by killing nodes under load",
		Long: `Start many small builds, kill the leader, and then kill another node that is
running jobs. Report the recovery times and whether any build was lost,
duplicated or interrupted.

With --local, the drill starts a temporary cluster on this host. Otherwise it
runs on an existing cluster, where every node must run with --allow-drill and be
restarted by a service manager such as systemd.

The exit status is 0 if all checks pass.`,
		Example: `# Run on a temporary cluster of five nodes
narwhal drill --local 5

# Also partition the leader (requires root)
narwhal drill --local 5 --partition

# Run on an existing cluster
narwhal drill --yes`,
		Args: cobra.NoArgs,
	}
	fs := cmd.Flags()
	fs.IntVar(&f.local.nodes, "local", 0, "start a temporary cluster with this many nodes (3 to 9) on this host")
	fs.StringVar(&f.local.executor, "executor", "process", "executor for --local: docker or process")
	fs.BoolVar(&f.yes, "yes", false, "confirm that nodes of the existing cluster may be killed")
	fs.IntVar(&f.drill.LeaderKills, "kills", 1, "number of times to kill the leader")
	fs.IntVar(&f.drill.RunnerKills, "runner-kills", 1, "number of times to kill another node that is running jobs")
	fs.BoolVar(&f.partition, "partition", false, "also partition the leader from the other nodes (requires --local and root)")
	fs.IntVar(&f.drill.Running, "running", 20, "number of jobs running when a node is killed")
	fs.IntVar(&f.drill.Queued, "queued", 100, "number of builds queued when a node is killed")
	fs.StringVar(&f.drill.Image, "image", "", "container image for the jobs (default: the nodes' default image)")
	durationflag.Var(fs, &f.drill.LeaderDown, "leader-down", 5*time.Second,
		"how long a killed leader stays down; must be less than the nodes' --lost-after")
	durationflag.Var(fs, &f.drill.RunnerDown, "runner-down", 25*time.Second,
		"how long another killed node stays down; must be more than the nodes' --lost-after")
	r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		if f.partition {
			return exit.Misuse("--partition requires --local: narwhal does not change the network of an existing cluster")
		}
		if !f.yes {
			return exit.Misuse("this kills nodes of the cluster (their containers keep running); " +
				"pass --yes to confirm, or try --local 5 first")
		}
		var err error
		if f.drill.Token, err = r.findToken(); err != nil {
			return err
		}
		f.drill.Client, f.drill.Transport = r.client, r.transport
		return r.drill(ctx, f.drill)
	}))
	onCluster := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("local") {
			return onCluster(cmd, args)
		}
		if err := r.initOutput(cmd); err != nil {
			return err
		}
		return r.drillLocal(cmd.Context(), f)
	}
	return cmd
}

// drill runs a drill and prints its report.
func (r *remote) drill(ctx context.Context, config drill.Config) error {
	config.Logf = r.infof
	report, err := drill.Run(ctx, config)
	if err != nil {
		return err
	}
	if r.machineReadable() {
		err = r.print(report, nil)
	} else {
		err = report.Write(r.out)
	}
	if err == nil && !report.Passed() {
		err = exit.Error{Code: exit.Failed} // the report shows the failed checks
	}
	return err
}
