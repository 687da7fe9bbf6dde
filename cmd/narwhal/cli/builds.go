package cli

import (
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
of the jobs that have ended.`,
		Example: `narwhal builds --repo acme/api --branch main

# Print the numbers of the last five failed builds
narwhal builds --status failed -n 5 --template '{{range .builds}}{{.id}} {{end}}'`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&f.Repo, "repo", "", "filter by `repository`")
	cmd.Flags().StringVar(&f.Branch, "branch", "", "filter by branch")
	cmd.Flags().StringVar(&status, "status", "", "filter by status: "+oneOf(buildStatuses))
	cmd.Flags().StringVar(&event, "event", "", "filter by triggering event: "+oneOf(buildEvents))
	cmd.Flags().StringVar(&f.Author, "author", "", "filter by part of the commit author's name")
	cmd.Flags().StringVar(&f.Text, "text", "", "filter by part of the commit message or author, or by SHA prefix")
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
		list, err := r.client.Builds(ctx, f)
		if err != nil {
			return err
		}
		if list.Next != 0 && !r.machineReadable() {
			defer r.infof("more results are available with --before %d", list.Next)
		}
		return r.print(list, func(w io.Writer) { showBuilds(w, list.Builds) })
	}))
}

func showBuilds(w io.Writer, builds []api.Build) {
	terminal.Row(w, "BUILD", "STATUS", "REPO", "REF", "COMMIT", "EVENT", "AGE", "DURATION", "MESSAGE")
	for _, b := range builds {
		ref := strings.TrimPrefix(strings.TrimPrefix(b.Ref, "refs/heads/"), "refs/")
		status := buildOutcome(&b, "")
		switch {
		case b.FailedJob == "":
		case b.Status.Terminal():
			status = terminal.Marked(b.Status, string(b.Status)+" in "+b.FailedJob)
		default:
			status = terminal.Marked(b.Result, "awaiting approval, "+string(b.Result)+" in "+b.FailedJob)
		}
		event := string(b.Event)
		if b.Action != "" {
			event += " (" + b.Action + ")"
		}
		if b.RetryOf != 0 {
			event = fmt.Sprintf("retry of %d", b.RetryOf)
		}
		terminal.Row(w, b.ID, status, b.Repo, ref, terminal.Short(b.SHA), event, terminal.Age(b.CreatedAt),
			buildDuration(&b), b.Message)
	}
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
