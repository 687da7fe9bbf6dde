package cli

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

func schedulesCommand() *cobra.Command {
	var r remote
	var repo string
	cmd := &cobra.Command{
		Use:   "schedules",
		Short: "List scheduled builds",
		Long: `List the schedules that are defined in the pipeline file at the head of each
branch, with the next run and the last build of each. Times are in the local
time zone.`,
		Example: `narwhal schedules --repo acme/api`,
		Args:    cobra.NoArgs,
	}
	cmd.Flags().StringVar(&repo, "repo", "", "filter by `repository`")
	cmd.AddCommand(schedulesRun(), schedulesRemove())
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.Schedules(ctx, repo)
		if err != nil {
			return err
		}
		return r.print(struct {
			Schedules []api.Schedule `json:"schedules"`
		}{all}, func(w io.Writer) {
			heading := []any{"REPO", "BRANCH", "CRON", "TIMEZONE", "NEXT", "LAST", "BUILD", "ID", "WORKFLOW"}
			if !slices.ContainsFunc(all, func(s api.Schedule) bool { return s.Workflow != "" }) {
				heading = heading[:len(heading)-1]
			}
			terminal.Row(w, heading...)
			for _, s := range all {
				build := any("")
				if s.Build != 0 {
					build = s.Build
				}
				row := []any{s.Repo, s.Branch, s.Cron, s.Timezone, localTime(s.Next), localTime(s.Last), build, s.ID, s.Workflow}
				terminal.Row(w, row[:len(heading)]...)
			}
		})
	}))
}

func schedulesRemove() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "rm REPO BRANCH",
		Short: "Delete the schedules of a branch",
		Long: `Delete the schedules of a branch. They are created again if a later commit on
the branch defines them.`,
		Example: `narwhal schedules rm acme/api old-release`,
		Args:    cobra.ExactArgs(2),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		return r.client.RemoveSchedules(ctx, args[0], args[1])
	})
}

func localTime(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04")
}
