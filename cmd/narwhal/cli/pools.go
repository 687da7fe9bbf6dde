package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

func poolsCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "pools",
		Short: "List the pools of machines, with their demand",
		Long: `List the pools of "narwhal node --pools-file". DEMAND is the number of machines
that the running and the waiting jobs need. HOURS is the total lifetime of all
machines that the pool has had. A pool's errors follow the table.`,
		Example: `narwhal pools`,
		Args:    cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		pools, err := r.client.Pools(ctx)
		if err != nil {
			return err
		}
		err = r.print(pools, func(w io.Writer) {
			terminal.Row(w, "POOL", "MIN", "MAX", "DEMAND", "STARTING", "BUSY", "IDLE", "STOPPING", "HOURS")
			for _, p := range pools {
				hours := fmt.Sprintf("%.1f", p.MachineHours)
				if p.External {
					hours = "-"
				}
				terminal.Row(w, p.Name, p.Min, p.Max, p.Demand, p.Starting, p.Busy, p.Idle, p.Stopping, hours)
			}
		})
		for _, p := range pools {
			for _, message := range p.Errors {
				r.infof("pool %s: %s", p.Name, terminal.Plain(message))
			}
		}
		return err
	}))
}
