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
		Long: `Show the coverage of each job and of all jobs together, and its change in
percentage points against the merge base. The base branch is a pull request's
target, or else the default branch.`,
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
		terminal.Row(w, j.Job, j.Name, display.Coverage(j.Covered, j.Total), coverageChange(j.Base, j.Partial))
	}

	switch t := coverage.Total; {
	case coverage.NoTotal != "":
		fmt.Fprintf(w, "no total: %s\n", coverage.NoTotal)
	case t != nil && len(coverage.Jobs) > 1:
		terminal.Row(w, "", "total", display.Coverage(t.Covered, t.Total), coverageChange(t.Base, t.Partial))
	}
}

func coverageChange(base *api.BaseCoverage, partial string) string {
	if base == nil {
		return "not compared: " + cmp.Or(partial, "no earlier result")
	}

	build := fmt.Sprintf("build %d", base.Build)
	if base.IsMergeBase {
		build += ", the merge base"
	}
	return fmt.Sprintf("%s against %s (%s)", display.Change(base.Change), base.Branch, build)
}
