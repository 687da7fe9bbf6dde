package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func jobsCommand() *cobra.Command {
	var r remote
	var f client.Filter
	var status string
	var build, before uint64
	cmd := &cobra.Command{
		Use:   "jobs",
		Short: "List jobs, newest build first",
		Example: `# List the jobs that await approval
narwhal jobs --status held

# List the jobs that are running on one node
narwhal jobs --status running --node rack-2`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&status, "status", "", "filter by status: "+oneOf(jobStatuses))
	cmd.Flags().StringVar(&f.Node, "node", "", "filter by node name or ID")
	cmd.Flags().Uint64Var(&build, "build", 0, "filter by build number")
	cmd.Flags().Uint64Var(&before, "before", 0, "list only jobs of builds older than this build number")
	cmd.Flags().IntVarP(&f.Limit, "limit", "n", 50,
		"number of jobs to list, 1 to 200; exceeded if needed to list all jobs of the last build")
	completeFlagValues(cmd, "status", jobStatuses)
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		if err := checkFilter(status, jobStatuses, f.Limit); err != nil {
			return err
		}
		f.Status, f.Build, f.Before = fsm.Status(status), fsm.BuildID(build), fsm.BuildID(before)
		list, err := r.client.Jobs(ctx, f)
		if err != nil {
			return err
		}
		if list.Next != 0 && !r.machineReadable() {
			defer r.infof("more results are available with --before %d", list.Next)
		}
		return r.print(list, func(w io.Writer) {
			terminal.Row(w, "JOB", "NAME", "STATUS", "REPO", "NODE", "ATTEMPTS", "AGE", "DURATION")
			for _, j := range list.Jobs {
				node := string(j.Node)
				if n := len(j.Attempts); n > 0 && j.Attempts[n-1].NodeName != "" {
					node = j.Attempts[n-1].NodeName
				}
				terminal.Row(w, j.ID, j.Name, terminal.Marked(j.Status, jobStatus(&j)), j.Repo, node,
					fmt.Sprint(len(j.Attempts)), terminal.Age(j.QueuedAt), terminal.Took(j.StartedAt, j.EndedAt))
			}
		})
	}))
}
