package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

func coverageCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "coverage BUILD",
		Short: "Show the coverage of a build",
		Long: `Show the coverage of each job that has artifacts.reports.coverage, and its
change in percentage points against the same job on the base branch. That is a
pull request's target, or else the default branch.`,
		Example: `narwhal build coverage 42`,
		Args:    cobra.ExactArgs(1),
	}
	return r.buildQuery(cmd, func(ctx context.Context, id fsm.BuildID) error {
		coverage, err := r.client.Coverage(ctx, id)
		if err != nil {
			return err
		}
		if len(coverage.Jobs) == 0 && !r.machineReadable() {
			r.infof("build %d has no coverage; write a report into the workspace, with detect-reports on", id)
			return nil
		}
		return r.print(coverage, func(w io.Writer) { showCoverage(w, coverage) })
	})
}

func showCoverage(w io.Writer, coverage api.BuildCoverage) {
	terminal.Row(w, "JOB", "NAME", "COVERAGE", "CHANGE")
	for _, j := range coverage.Jobs {
		change := "not compared: " + cmp.Or(j.Partial, "no earlier result")
		if base := j.Base; base != nil {
			change = fmt.Sprintf("%s against %s (build %d)", display.Change(base.Change), base.Branch, base.Build)
		}
		terminal.Row(w, j.Job, j.Name, display.Coverage(j.Covered, j.Total), change)
	}
}
