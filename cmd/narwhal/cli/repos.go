package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

const (
	maxTrendRows   = 20 // builds in the history table; --json has all of them
	passRateWindow = 10 // builds in a row's pass rate: that row's build and earlier builds
)

func reposCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "repos",
		Short: "List repositories with their recent results",
		Long: `List the repositories with the status of their default branch, the pass rate of
their recent builds, and the median duration of the builds that passed. Builds
in which nothing ran are ignored.`,
		Args: cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.Repos(ctx)
		if err != nil {
			return err
		}
		return r.print(struct {
			Repos []api.Repo `json:"repos"`
		}{all}, func(w io.Writer) { showRepos(w, all...) })
	}))
}

func repoCommand() *cobra.Command {
	cmd := withRepoDetails(&cobra.Command{
		Use:     "repo REPO",
		Short:   "Add, show, change and remove repositories",
		Long:    `Manage repositories. "narwhal repo REPO" is short for "narwhal repo show REPO".`,
		Example: `narwhal repo acme/api`,
		Args:    cobra.ExactArgs(1),
	})
	cmd.AddCommand(repoAdd(), repoShow(), repoInsights(), repoSet(), repoRename(), repoClear(), repoRemove(), repoTestsCommand())
	cmd.AddCommand(repoRefCommands()...)
	return cmd
}

func repoShow() *cobra.Command {
	return withRepoDetails(&cobra.Command{
		Use:   "show REPO",
		Short: "Show a repository's settings, build history and test statistics",
		Long: `Show the recent builds of a repository, each with its duration and the pass rate
of the last 10 builds at that point.

The output also lists the slowest tests, the flaky tests (those that both failed
and passed at the same commit), the repository's settings, the error of its last
poll, and the URLs for the forge's webhook and the status badge.`,
		Example: `narwhal repo show acme/api`,
		Args:    cobra.ExactArgs(1),
	})
}

// withRepoDetails makes cmd print the repository that its argument names.
func withRepoDetails(cmd *cobra.Command) *cobra.Command {
	var r remote
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		repo, err := r.client.Repo(ctx, args[0])
		if err != nil {
			return err
		}
		return r.print(repo, func(w io.Writer) {
			showRepos(w, repo)
			showKeptFailure(w, repo)
			showTrend(w, repo.Trend)
			showRepoTests(w, "SLOWEST", repo.Slow)
			showRepoTests(w, "FLAKY", repo.Flaky)
			showRepoURLs(w, repo)
		})
	}))
}

func showRepos(w io.Writer, repos ...api.Repo) {
	terminal.Row(w, "REPO", "BRANCH", "BUILD", "STATUS", "AGE", "BUILDS", "PASS RATE", "MEDIAN")
	for _, r := range repos {
		h := r.Headline
		if h == nil { // the repository has no builds, or the node is older
			b := &r.Newest
			h = &api.Headline{Branch: b.Branch, Status: branchResult(b), Build: b.ID, CreatedAt: b.CreatedAt}
		}
		build := ""
		if h.Build != 0 {
			build = fmt.Sprint(h.Build)
		}
		terminal.Row(w, r.Name, h.Branch, build, h.Status, terminal.Age(h.CreatedAt), r.Builds, passRate(r.Trend),
			formatDuration(r.Usual))
	}
}

// showKeptFailure says how to end a failure that later builds have not ended.
func showKeptFailure(w io.Writer, r api.Repo) {
	h := r.Headline
	if h == nil || h.Status != fsm.Failed && h.Status != fsm.Errored || h.Build >= r.Newest.ID {
		return
	}

	fmt.Fprintf(w, "\nThe branch stays red until the failed jobs of build %d pass or are removed.\n"+
		"Run `narwhal retry %[1]d --failed`, or push a change that runs them.\n", h.Build)
}

func showTrend(w io.Writer, trend api.Trend) {
	if len(trend) == 0 {
		return
	}
	fmt.Fprintln(w)
	terminal.Row(w, "BUILD", "STATUS", "AGE", "DURATION", "PASS RATE")
	for i, b := range trend[:min(len(trend), maxTrendRows)] {
		terminal.Row(w, b.Build, b.Status, terminal.Age(b.EndedAt), formatDuration(b.Took),
			passRate(trend[i:min(i+passRateWindow, len(trend))]))
	}
}

func showRepoTests(w io.Writer, heading string, tests []api.RepoTest) {
	if len(tests) == 0 {
		return
	}
	fmt.Fprintln(w)
	terminal.Row(w, heading, "TIME", "COUNT", "BUILD")
	for _, t := range tests {
		terminal.Row(w, testName(t.Suite, t.Name), formatDuration(t.Time), t.Times, t.Build)
	}
}

// showRepoURLs prints the record and the webhook and badge URLs. The rows have no heading, so they are never
// truncated and can be copied.
func showRepoURLs(w io.Writer, r api.Repo) {
	if r.Badge == "" {
		return // older nodes do not send the URLs
	}
	fmt.Fprintln(w)
	showRepoRecord(w, r)
	if r.WebhookWarning != "" {
		terminal.Row(w, "warning", r.WebhookWarning)
	}
	for _, h := range r.Webhooks {
		terminal.Row(w, h.Forge+" webhook", h.URL)
	}
	terminal.Row(w, "badge", r.Badge)
}

// passRate formats the percentage of builds that passed. It is empty if no build has finished.
func passRate(t api.Trend) string {
	if len(t) == 0 {
		return ""
	}
	return fmt.Sprintf("%d%%", t.Passed())
}

// formatDuration formats d, or returns "" if it is unknown (zero).
func formatDuration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.Round(10 * time.Millisecond).String()
}
