package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

// maxInsightsBuilds is the API's limit for api.InsightsFilter.Builds.
const maxInsightsBuilds = 500

func repoInsights() *cobra.Command {
	var r remote
	var f api.InsightsFilter
	cmd := &cobra.Command{
		Use:   "insights REPO",
		Short: "Show which jobs take the time of a repository's builds",
		Long: `Show each job's share of the critical path, its duration, its queue time and its
failure rate, in the latest builds of the default branch. The job that delays
builds the most is first.

Durations are those of the attempts that passed. Waits for approvals and
dependencies do not count, nor do reused results, cancellations and lost nodes.
A matrix or parallel job has one row, with the duration of each build's slowest
instance; --job lists the instances. --json also has the figures over time.`,
		Example: `narwhal repo insights acme/api
narwhal repo insights acme/api --all-branches --builds 500
narwhal repo insights acme/api --job test`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&f.AllBranches, "all-branches", false, "measure all builds, also those of pull requests and tags")
	cmd.Flags().IntVar(&f.Builds, "builds", 100, "number of latest builds to measure, 1 to 500")
	cmd.Flags().StringVar(&f.Job, "job", "", "list the instances of the matrix or parallel job with this `name`")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		if f.Builds < 1 || f.Builds > maxInsightsBuilds {
			return exit.Misuse("--builds %d: want 1 to %d", f.Builds, maxInsightsBuilds)
		}
		f.Repo = args[0]
		in, err := r.client.Insights(ctx, f)
		if err != nil {
			return err
		}
		if !r.machineReadable() {
			defer r.infof("%s", insightsSummary(in, f.Job))
		}
		return r.print(in, func(w io.Writer) { showJobInsights(w, in.Jobs) })
	}))
}

// insightsSummary says what the table covers, or why it is empty.
func insightsSummary(in api.Insights, job string) string {
	scope, hint := "all branches", ""
	if in.Ref != "" {
		scope, hint = strings.TrimPrefix(in.Ref, "refs/heads/"), "; see --all-branches"
	}
	switch {
	case len(in.Trend) == 0:
		return fmt.Sprintf("no build of %s has passed or failed yet%s", scope, hint)
	case len(in.Jobs) == 0 && job != "":
		return fmt.Sprintf("no job named %q ran in these builds of %s; omit --job to list the jobs", job, scope)
	}
	text := fmt.Sprintf("builds of %s: %d, with a mean critical path of %s", scope, len(in.Trend), roundDuration(in.PathTime))
	if in.OmittedJobs > 0 {
		text += fmt.Sprintf("; %d more jobs are not listed", in.OmittedJobs)
	}
	return text
}

func showJobInsights(w io.Writer, jobs []api.JobInsights) {
	if len(jobs) == 0 {
		return
	}
	terminal.Row(w, "JOB", "CRITICAL PATH", "MEDIAN", "P95", "QUEUE", "RUNS", "FAILED")
	for _, j := range jobs {
		name, path, failed := j.Name, "", fmt.Sprintf("%d%%", j.FailurePercent())
		if j.Instances > 1 {
			name += fmt.Sprintf(" (%d jobs)", j.Instances)
		}
		if j.PathBuilds > 0 {
			path = fmt.Sprintf("%d%% (%s)", j.PathPercent, roundDuration(j.PathTime))
		}
		if j.AllowFailure && j.Failures > 0 {
			failed += ", allowed"
		}
		terminal.Row(w, name, path, formatDuration(j.Duration), formatDuration(j.DurationP95), formatDuration(j.Queue),
			j.Runs, failed)
	}
}

func criticalPathCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "critical-path BUILD",
		Short: "Show the chain of jobs that determined a build's duration",
		Long: `Show the job that ended last, the job that it waited for, and so on, first job
first. Only these jobs can make the build faster.

RETRIES is the run time of earlier attempts. APPROVAL is the time in which the
job awaited approval; the total leaves it out.`,
		Example: `narwhal build critical-path 42`,
		Args:    cobra.ExactArgs(1),
	}
	return r.buildQuery(cmd, func(ctx context.Context, id fsm.BuildID) error {
		path, err := r.client.CriticalPath(ctx, id)
		if err != nil {
			return err
		}
		if len(path.Jobs) == 0 && !r.machineReadable() {
			r.infof("build %d has no critical path: it is unfinished, or none of its jobs was queued", id)
			return nil
		}
		return r.print(path, func(w io.Writer) {
			terminal.Row(w, "JOB", "NAME", "STATUS", "QUEUE", "RETRIES", "RUN", "APPROVAL", "TOTAL")
			for _, j := range path.Jobs {
				terminal.Row(w, j.Job, j.Name, j.Status, formatDuration(j.Queue), formatDuration(j.Retries),
					formatDuration(j.Run), formatDuration(j.Approval), roundDuration(j.Total()))
			}
			terminal.Row(w, "", "total", "", "", "", "", "", roundDuration(path.Total))
		})
	})
}

// roundDuration is like formatDuration, but also formats zero.
func roundDuration(d time.Duration) string { return cmp.Or(formatDuration(d), "0s") }
