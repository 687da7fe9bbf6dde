package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func testsCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "tests BUILD",
		Short: "Show the test results of a build",
		Long: `Show the results from a build's JUnit reports, or from its output: the numbers
of passed, failed and skipped tests, the failure messages, the slowest tests and
the flaky tests. A test is flaky if it failed in one run of a job and passed in
another with the same commit, ref and inputs. Each failure is marked as new, as
also failing on the default branch, or as flaky, if that is known.`,
		Example: `narwhal build tests 42`,
		Args:    cobra.ExactArgs(1),
	}
	return r.buildQuery(cmd, func(ctx context.Context, id fsm.BuildID) error {
		tests, err := r.client.Tests(ctx, id)
		if err != nil {
			return err
		}
		if len(tests.Jobs) == 0 && !r.machineReadable() {
			r.infof("build %d has no test reports; write JUnit files into the workspace, with detect-reports on", id)
			return nil
		}
		return r.print(tests, func(w io.Writer) { showTests(w, tests) })
	})
}

func showTests(w io.Writer, tests api.BuildTests) {
	terminal.Row(w, "JOB", "NAME", "PASSED", "FAILED", "SKIPPED", "TIME")
	for _, j := range tests.Jobs {
		passed := fmt.Sprint(j.Report.Passed)
		if j.Report.FromOutput && j.Report.Passed == 0 { // go test counts them only with -v
			passed = "-"
		}
		terminal.Row(w, j.Job, j.Name, passed, j.Report.Failed, j.Report.Skipped,
			j.Report.Time.Round(time.Millisecond))
	}
	for _, j := range tests.Jobs {
		for _, c := range j.Report.Failures {
			fmt.Fprintln(w)
			name := testName(c.Suite, c.Name)
			if m := tests.Marks.Of(j.Job, c.Suite, c.Name); m != nil {
				name += fmt.Sprintf(" (%s: %s)", m.Label, m.Detail)
			}
			terminal.Row(w, terminal.Warning("failed"), j.Name, name)
			for line := range strings.Lines(c.Text) {
				fmt.Fprintf(w, "  %s\n", strings.TrimRight(line, "\r\n"))
			}
		}
		if more := j.Report.Failed - len(j.Report.Failures); more > 0 {
			fmt.Fprintln(w)
			terminal.Row(w, terminal.Warning("failed"), j.Name, fmt.Sprintf("%d more", more))
		}
	}
	for _, j := range tests.Jobs {
		for _, c := range j.Flaky {
			fmt.Fprintln(w)
			terminal.Row(w, terminal.Warning("flaky"), j.Name, testName(c.Suite, c.Name))
		}
		for _, text := range j.Report.Broken {
			fmt.Fprintln(w)
			terminal.Row(w, terminal.Warning("unreadable"), j.Name, text)
		}
	}
	fmt.Fprintln(w)
	terminal.Row(w, "SLOWEST", "JOB", "TIME")
	for _, j := range tests.Jobs {
		for _, c := range j.Report.Slowest {
			terminal.Row(w, testName(c.Suite, c.Name), j.Name, c.Time.Round(time.Millisecond))
		}
	}
}

func testName(suite, name string) string {
	if suite == "" {
		return name
	}
	return suite + " " + name
}
