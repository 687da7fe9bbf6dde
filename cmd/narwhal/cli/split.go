package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/internal/job/testlist"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/junit"
	"github.com/codepr/narwhal/pipeline"
)

// maxSplitInput is the maximum size of the list on standard input, in bytes.
const maxSplitInput = 64 << 20

func splitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "split [TEST...]",
		Short: "Print the tests that this parallel job should run",
		Long: `Divide tests between the jobs of a "parallel" job, and print this job's share,
one per line. A test is the name of a test, class, package or file. Without
arguments, the names are read from standard input, one per line.

The shares are balanced by the durations in the JUnit reports of earlier builds,
or have equal sizes if there are none. If all jobs pass the same names, in any
order, each name is printed by exactly one job.

A parallel job has this command on its PATH, and needs no token. Outside such a
job, all names are printed, unless you set NARWHAL_PARALLEL_INDEX and
NARWHAL_PARALLEL_TOTAL. If this command fails, so does its step, even in a pipe,
unless a shell script handles that with ||, if or $?.`,
		Example: `# Go packages; xargs -r runs nothing if the share is empty
go list ./... >packages
narwhal split <packages | xargs -r gotestsum --junitfile report.xml --

# Files
narwhal split tests/test_*.py | xargs -r pytest --junitxml report.xml`,
		RunE: func(cmd *cobra.Command, names []string) error { return reportSplitFailure(runSplit(cmd, names), names) },
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		_ = splitReport().Started() // err is more useful
		return reportSplitFailure(cmd.Root().FlagErrorFunc()(cmd, err), os.Args)
	})
	return cmd
}

func splitReport() testlist.Report { return testlist.Report(os.Getenv(testlist.Variable)) }

// reportSplitFailure makes the job's step fail if err is not nil and the calling script does not handle it. It returns
// err. A call without a result also fails the step, so an error of the report can be ignored.
func reportSplitFailure(err error, args []string) error {
	switch report := splitReport(); {
	case err == nil || report == "":
	case report.CallerHandlesFailure(err, len(args) > 0):
		_ = report.Handled()
	default:
		_ = report.Failed(err)
	}
	return err
}

func runSplit(cmd *cobra.Command, names []string) error {
	if err := splitReport().Started(); err != nil {
		return err
	}
	shard, err := shardFromEnv()
	if err != nil {
		return err
	}
	var durations []byte
	if path := os.Getenv(pipeline.DurationsVariable); path != "" {
		// Without the file, this job would divide the tests differently from the others.
		if durations, err = os.ReadFile(path); err != nil {
			return fmt.Errorf("read the test durations in %s: %w", pipeline.DurationsVariable, err)
		}
	}
	if len(names) == 0 {
		if names, err = readTestNames(cmd.InOrStdin()); err != nil {
			return err
		}
	}
	shares, recorded := junit.Split(names, durations, shard.Total)
	if err := splitReport().Divided(names); err != nil { // before the output, whose reader may stop early
		return err
	}
	share, count := shares[shard.Index-1], 0
	for _, s := range shares {
		count += len(s.Tests)
	}
	basis := "no recorded durations"
	if recorded > 0 {
		basis = fmt.Sprintf("about %s; %d of %d have recorded durations",
			share.Estimate.Round(100*time.Millisecond), recorded, count)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "narwhal: job %d of %d gets %d of %s (%s)\n",
		shard.Index, shard.Total, len(share.Tests), display.Count(count, "test"), basis)
	if len(share.Tests) > 0 {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.Join(share.Tests, "\n"))
	}
	return err
}

// shardFromEnv returns the job's shard, or 1 of 1 if neither variable is set.
func shardFromEnv() (pipeline.Shard, error) {
	indexText, totalText := os.Getenv(pipeline.ParallelIndexVariable), os.Getenv(pipeline.ParallelTotalVariable)
	if indexText == "" && totalText == "" {
		return pipeline.Shard{Index: 1, Total: 1}, nil
	}
	index, indexErr := strconv.Atoi(indexText)
	total, totalErr := strconv.Atoi(totalText)
	if cmp.Or(indexErr, totalErr) != nil || index < 1 || index > total || total > pipeline.MaxParallel {
		return pipeline.Shard{}, exit.Misuse("%s=%.20q, %s=%.20q: want an index from 1 to the total, and a total of at most %d",
			pipeline.ParallelIndexVariable, indexText, pipeline.ParallelTotalVariable, totalText, pipeline.MaxParallel)
	}
	return pipeline.Shard{Index: index, Total: total}, nil
}

// readTestNames returns the non-blank lines of in. An empty list is an error, because all jobs would otherwise pass
// without a test if the command that lists them fails.
func readTestNames(in io.Reader) (names []string, err error) {
	data, err := io.ReadAll(io.LimitReader(in, maxSplitInput+1))
	if err != nil {
		return nil, fmt.Errorf("read standard input: %w", err)
	}
	if len(data) > maxSplitInput {
		return nil, exit.Misuse("standard input is larger than %d MiB; pass one name per line", maxSplitInput>>20)
	}
	for _, line := range textfile.Lines(data) {
		if name := strings.TrimSpace(line); name != "" {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, exit.Misuse("%w", testlist.ErrNoTests)
	}
	return names, nil
}
