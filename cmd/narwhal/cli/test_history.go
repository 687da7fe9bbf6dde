package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

func repoTestsCommand() *cobra.Command {
	var r remote
	var q client.TestQuery
	cmd := &cobra.Command{
		Use:   "tests REPO [TEST]",
		Short: "List failing, flaky and slow tests, or show one test's history",
		Long: `List the failing, flaky and slowest tests in the last 100 builds of a branch.
Flaky tests are ranked by their cost: the builds that failed only because of
flaky tests.

With the name of a test, show its results and durations, and the commit at which
it began to fail.`,
		Example: `narwhal repo tests acme/api
narwhal repo tests acme/api --branch '*'
narwhal repo tests acme/api TestRefund --suite billing`,
		Args: cobra.RangeArgs(1, 2),
	}
	cmd.Flags().StringVar(&q.Branch, "branch", "", "a branch, a full ref, or * for all (default: the default branch)")
	cmd.Flags().StringVar(&q.Suite, "suite", "", "the suite or class of TEST")
	cmd.Flags().StringVar(&q.Cursor, "before", "", "show the results of TEST before this build")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		if q.Repo = args[0]; len(args) == 2 {
			q.Name = args[1]
			return printTestHistory(ctx, &r, q)
		}
		if q.Suite != "" || q.Cursor != "" {
			return exit.Misuse("--suite and --before need the name of a test: narwhal repo tests REPO TEST")
		}
		tests, err := r.client.RepoTests(ctx, q.Repo, q.Branch)
		if err != nil {
			return err
		}
		if len(tests.Failing)+len(tests.Flaky)+len(tests.Slow) == 0 && !r.machineReadable() {
			r.infof("no failing, flaky or slow tests in %s; write JUnit files into the workspace, with detect-reports on",
				buildsOfRef(tests.Builds, tests.Ref))
			return nil
		}
		return r.print(tests, func(w io.Writer) { showTestLists(w, tests) })
	}))
}

func printTestHistory(ctx context.Context, r *remote, q client.TestQuery) error {
	if q.Cursor != "" {
		if _, err := parseBuild(q.Cursor); err != nil {
			return err
		}
	}
	h, err := r.client.TestHistory(ctx, q)
	if err != nil {
		return err
	}
	if h.Next != "" && !r.machineReadable() {
		defer r.infof("for older builds, add --before %s", h.Next)
	}
	if len(h.Results)+len(h.Others) == 0 && !r.machineReadable() {
		r.infof("%q has no result in %s; check its name and --suite", testName(h.Suite, h.Name), buildsOfRef(h.Builds, h.Ref))
		return nil
	}
	return r.print(h, func(w io.Writer) { showTestHistory(w, h) })
}

func buildsOfRef(builds int, ref string) string {
	if ref == "" {
		return display.Count(builds, "build") + " of all branches"
	}
	return display.Count(builds, "build") + " of " + strings.TrimPrefix(ref, "refs/heads/")
}

func showTestLists(w io.Writer, tests api.RepoTests) {
	terminal.Row(w, "Tests in "+buildsOfRef(tests.Builds, tests.Ref))
	if len(tests.Failing) > 0 {
		fmt.Fprintln(w)
		terminal.Row(w, "FAILING", "JOB", "SINCE", "COMMIT", "LAST PASS")
	}
	for _, f := range tests.Failing {
		lastPass := "unknown"
		if f.LastPass != nil {
			lastPass = fmt.Sprint(f.LastPass.Job.Build)
		}
		terminal.Row(w, testName(f.Suite, f.Name), strings.Join(f.Jobs, ", "), f.First.Job.Build,
			fmt.Sprintf("%.10s", f.First.SHA), lastPass)
	}
	if tests.MoreFailing {
		terminal.Row(w, "and more")
	}
	if len(tests.Flaky) > 0 {
		fmt.Fprintln(w)
		terminal.Row(w, "FLAKY", "FAILED BUILDS", "FAILURES", "LATEST")
	}
	for _, t := range tests.Flaky {
		terminal.Row(w, testName(t.Suite, t.Name), t.Cost, t.Times, t.Build)
	}
	if len(tests.Slow) > 0 {
		fmt.Fprintln(w)
		terminal.Row(w, "SLOWEST", "LONGEST", "MEDIAN")
	}
	for _, t := range tests.Slow {
		terminal.Row(w, testName(t.Suite, t.Name), formatTestTime(t.Time), formatTestTime(t.Median))
	}
}

func showTestHistory(w io.Writer, h api.TestHistory) {
	terminal.Row(w, testName(h.Suite, h.Name)+" in "+buildsOfRef(h.Builds, h.Ref))
	for _, f := range h.Failing {
		fmt.Fprintln(w)
		showTestFailure(w, f)
	}
	if t := h.Flaky; t != nil {
		fmt.Fprintln(w)
		terminal.Row(w, terminal.Warning("flaky"), fmt.Sprintf("%s, the latest in build %d; %s failed because of it",
			display.Count(t.Times, "failure"), t.Build, display.Count(t.Cost, "build")))
	}
	showTestResults(w, "BRANCH", h.Results)
	showTestResults(w, "OTHER BRANCH", h.Others)
}

func showTestFailure(w io.Writer, f api.TestFailure) {
	commit := func(r *api.TestResult) string {
		return strings.TrimSpace(fmt.Sprintf("build %d, %.10s %s", r.Job.Build, r.SHA, r.Message))
	}
	terminal.Row(w, terminal.Warning("failing in"), strings.Join(f.Jobs, ", "))
	terminal.Row(w, "first failure", commit(&f.First))
	switch {
	case f.LastPass == nil:
		terminal.Row(w, "last pass", "none in these builds")
	case f.LastPass.Status == string(fsm.Passed):
		terminal.Row(w, "last pass", commit(f.LastPass))
	default:
		terminal.Row(w, "did not fail", commit(f.LastPass))
	}
	if f.Untested > 0 {
		terminal.Row(w, "no result", display.Count(f.Untested, "commit")+" in between, which may have the cause")
	}
}

func showTestResults(w io.Writer, refHeading string, results []api.TestResult) {
	if len(results) == 0 {
		return
	}
	fmt.Fprintln(w)
	terminal.Row(w, "BUILD", refHeading, "JOB", "RESULT", "TIME", "AGE", "COMMIT")
	for _, r := range results {
		status := strings.ReplaceAll(r.Status, "_", " ")
		if r.Flaky {
			status += " (flaky)"
		}
		terminal.Row(w, r.Job.Build, strings.TrimPrefix(r.Ref, "refs/heads/"), r.JobName, status, formatTestTime(r.Time),
			terminal.Age(r.EndedAt), fmt.Sprintf("%.10s", r.SHA))
	}
}

func formatTestTime(d time.Duration) string {
	if d > 0 && d < time.Second {
		return max(d, time.Millisecond).Round(time.Millisecond).String()
	}
	return formatDuration(d)
}
