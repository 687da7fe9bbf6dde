package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// Valid values of the --event and --status filters.
var (
	buildEvents   = []string{"push", "tag", "pull_request", "manual", "schedule", "release", "issue_comment", "issues", "workflow_run"}
	buildStatuses = []string{
		"queued", "running", "awaiting_approval", "passed", "failed", "errored", "canceled", "skipped",
	}
	jobStatuses = []string{
		"blocked", "held", "queued", "assigned", "running", "passed", "failed", "errored", "canceled", "skipped",
	}
)

func buildsCommand() *cobra.Command {
	var r remote
	var f client.Filter
	var status, event string
	var before uint64
	cmd := &cobra.Command{
		Use:   "builds",
		Short: "List builds, newest first",
		Long: `List builds, newest first. A build in which nothing ran is skipped, not passed.
For a build that awaits approval, --status also matches "running" and the result
of the jobs that have ended.

With --workflow, the status and the duration are those of that workflow's run.
The table for --branch includes the branch's pull requests. With --json or
--template, add "--event pull_request" to get them, and those of forks.`,
		Example: `narwhal builds --repo acme/api --branch main

# List the runs of one workflow
narwhal builds --repo acme/api --workflow backup.yml

# Print the numbers of the last five failed builds
narwhal builds --status failed -n 5 --template '{{range .builds}}{{.id}} {{end}}'`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&f.Repo, "repo", "", "filter by `repository`")
	cmd.Flags().StringVar(&f.Branch, "branch", "", "filter by branch")
	cmd.Flags().StringVar(&f.Workflow, "workflow", "", "filter by a workflow's `file` or name")
	cmd.Flags().StringVar(&status, "status", "", "filter by status: "+oneOf(buildStatuses))
	cmd.Flags().StringVar(&event, "event", "", "filter by triggering event: "+oneOf(buildEvents))
	cmd.Flags().StringVar(&f.Author, "author", "", "filter by part of the commit author's name")
	cmd.Flags().StringVar(&f.Text, "text", "", "filter by part of the commit message, run-name or author, or by SHA prefix")
	cmd.Flags().IntVarP(&f.Limit, "limit", "n", 20, "maximum number of builds to list, 1 to 200")
	cmd.Flags().Uint64Var(&before, "before", 0, "list only builds older than this build number")
	completeFlagValues(cmd, "status", buildStatuses)
	completeFlagValues(cmd, "event", buildEvents)
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		if err := checkFilter(status, buildStatuses, f.Limit); err != nil {
			return err
		}
		if event != "" && !slices.Contains(buildEvents, event) {
			return exit.Misuse("--event %q: want %s", event, oneOf(buildEvents))
		}
		f.Status, f.Event, f.Before = fsm.Status(status), fsm.Event(event), fsm.BuildID(before)
		f.PullRequests = f.Branch != "" && !r.machineReadable() // scripts take a branch's last build to deploy it
		list, err := r.client.Builds(ctx, f)
		if err != nil {
			return err
		}
		if list.Next != 0 && !r.machineReadable() {
			defer r.infof("more results are available with --before %d", list.Next)
		}
		return r.print(list, func(w io.Writer) { showBuilds(w, list.Builds, f.Workflow) })
	}))
}

// showBuilds prints a list. If it is filtered by a workflow, each row describes that workflow's run.
func showBuilds(w io.Writer, builds []api.Build, workflow string) {
	hasWorkflows := slices.ContainsFunc(builds, func(b api.Build) bool { return len(b.Runs) > 0 || b.Workflow != "" })
	row := func(cells ...any) {
		const workflowColumn = 8
		if !hasWorkflows {
			cells = slices.Delete(cells, workflowColumn, workflowColumn+1)
		}
		terminal.Row(w, cells...)
	}

	row("BUILD", "STATUS", "REPO", "REF", "COMMIT", "EVENT", "AGE", "DURATION", "WORKFLOW", "MESSAGE")
	for _, b := range builds {
		runs := statustext.ListedRuns(b.Runs, workflow)
		status, duration := listedStatus(&b), buildDuration(&b)
		if workflow != "" && len(runs) == 1 {
			status, duration = runStatus(runs[0]), terminal.Took(runs[0].StartedAt, runs[0].EndedAt)
		}

		row(b.ID, status, b.Repo, listedRef(&b), terminal.Short(b.SHA), listedEvent(&b), terminal.Age(b.CreatedAt),
			duration, cmp.Or(runLabels(runs), b.Workflow), statustext.BuildTitle(runs, b.Message))
	}
}

func listedStatus(b *api.Build) terminal.Cell {
	switch {
	case b.FailedJob == "":
		return buildOutcome(b, "")
	case b.Status.Terminal():
		return terminal.Marked(b.Status, string(b.Status)+" in "+b.FailedJob)
	}
	return terminal.Marked(b.Result, "awaiting approval, "+string(b.Result)+" in "+b.FailedJob)
}

func listedRef(b *api.Build) string {
	ref := strings.TrimPrefix(strings.TrimPrefix(b.Ref, "refs/heads/"), "refs/")
	switch {
	case b.SourceBranch == "" || b.Event != fsm.EventPullRequest:
		return ref
	case b.Fork:
		return ref + " (a fork's " + b.SourceBranch + ")"
	}
	return ref + " (" + b.SourceBranch + ")"
}

func listedEvent(b *api.Build) string {
	switch {
	case b.RetryOf != 0:
		return fmt.Sprintf("retry of %d", b.RetryOf)
	case b.Action != "":
		return fmt.Sprintf("%s (%s)", b.Event, b.Action)
	}
	return string(b.Event)
}

// checkFilter rejects a status or limit that the API does not accept.
func checkFilter(status string, statuses []string, limit int) error {
	const maxLimit = 200
	switch {
	case status != "" && !slices.Contains(statuses, status):
		return exit.Misuse("--status %q: want %s", status, oneOf(statuses))
	case limit < 1 || limit > maxLimit:
		return exit.Misuse("--limit %d: want 1 to %d", limit, maxLimit)
	}
	return nil
}

func oneOf(values []string) string {
	last := len(values) - 1
	return strings.Join(values[:last], ", ") + " or " + values[last]
}
