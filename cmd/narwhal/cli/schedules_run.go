package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

func schedulesRun() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "run ID | REPO [BRANCH]",
		Short: "Run a schedule now",
		Long: `Start the build that a schedule would start, and print its number. The regular
runs of the schedule are not affected.

Name the schedule by its ID from "narwhal schedules", or by its repository and
branch if they have only one.`,
		Example: `narwhal schedules run acme/api
narwhal schedules run 3f9a1c27b0d4 --follow`,
		Args: cobra.RangeArgs(1, 2),
	}
	follow := addFollowFlag(cmd)
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		all, err := r.client.Schedules(ctx, "")
		if err != nil {
			return err
		}
		s, err := selectSchedule(all, args)
		if err != nil {
			return err
		}
		b, err := r.client.RunSchedule(ctx, s.ID, client.NewKey())
		if err != nil {
			return err
		}
		return r.reportStarted(ctx, b, *follow)
	}))
}

// selectSchedule returns the one schedule that args name: an ID, or a repository and optionally a branch.
func selectSchedule(all []api.Schedule, args []string) (api.Schedule, error) {
	found := slices.DeleteFunc(all, func(s api.Schedule) bool {
		return s.ID != args[0] && s.Repo != args[0] || len(args) > 1 && s.Branch != args[1]
	})
	name := strings.Join(args, " ")
	switch len(found) {
	case 0:
		return api.Schedule{}, fmt.Errorf("no schedule matches %q; `narwhal schedules` lists them", name)
	case 1:
		return found[0], nil
	}
	var choices strings.Builder
	for _, s := range found {
		fmt.Fprintf(&choices, "\n  %s  %q on branch %q", s.ID, s.Cron, s.Branch)
		if s.Workflow != "" {
			fmt.Fprintf(&choices, " of %q", s.Workflow)
		}
		if len(s.Inputs) > 0 {
			fmt.Fprintf(&choices, " with inputs %q", s.Inputs)
		}
	}
	return api.Schedule{}, exit.Misuse("%d schedules match %q; use one of these IDs:%s", len(found), name, &choices)
}
