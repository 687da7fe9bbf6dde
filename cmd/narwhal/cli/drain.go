package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/durationflag"
)

func drainCommand() *cobra.Command {
	var r remote
	var resume bool
	var deadline time.Duration
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Stop scheduling new jobs on a node",
		Long: `Stop scheduling new jobs on a node. NODE is the name or ID of a node or worker.

Jobs that are already running continue until they finish. With --deadline, jobs
that are still running at the deadline are stopped and run again on other nodes.
A deployment or a job with "on_node_loss: fail" is not run again.`,
		Example: `# Give running jobs 30 minutes to finish
narwhal drain rack-2 --deadline 30m

# Schedule jobs on the node again
narwhal drain rack-2 --resume`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&resume, "resume", false, "undo the drain and schedule jobs on the node again")
	durationflag.Var(cmd.Flags(), &deadline, "deadline", 0,
		"how long running jobs may continue; 0s stops them at once (default: no limit)")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if resume && cmd.Flags().Changed("deadline") {
			return exit.Misuse("--resume and --deadline are mutually exclusive")
		}
		if resume {
			n, err := r.client.Resume(ctx, args[0])
			if err == nil {
				r.infof("node %s (%s) accepts jobs again", n.Name, n.ID)
			}
			return err
		}
		if cmd.Flags().Changed("deadline") {
			if deadline < 0 {
				return exit.Misuse("--deadline %s: want 0s or more", deadline)
			}
			n, err := r.client.DrainWithin(ctx, args[0], deadline)
			if err == nil {
				r.infof("draining node %s (%s); running jobs: %d, to be moved at %s; %s",
					n.Name, n.ID, n.Jobs, n.DrainUntil.Local().Format(time.TimeOnly), drainHint(n))
			}
			return err
		}
		n, err := r.client.Drain(ctx, args[0])
		if err == nil {
			r.infof("draining node %s (%s); running jobs: %d; %s", n.Name, n.ID, n.Jobs, drainHint(n))
		}
		return err
	})
}

// drainHint says how the drain of a node ends.
func drainHint(n api.Node) string {
	if n.Worker != nil && n.Worker.Pool != "" {
		return "pool " + n.Worker.Pool + " then destroys the machine"
	}
	return "undo with `narwhal drain --resume " + n.Name + "`"
}
