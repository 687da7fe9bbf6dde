package runner

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testoutput"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/junit"
)

// maxPassedLog is the size in bytes above which a log is not read if no step has failed. It could add only the names of
// passed tests, which are not worth a delay of the job's result.
const maxPassedLog = 2 << 20

// withPrintedTests returns the job's test report, or else the tests in its log. The log also replaces a detected report
// that lacks the failures, because that is then the report of another tool.
func withPrintedTests(ctx context.Context, t executor.Task, o *fsm.Outcome, declared bool) *fsm.TestReport {
	report := o.Tests
	anyFailed := slices.ContainsFunc(o.Steps, func(s fsm.StepResult) bool {
		return s.Status != fsm.Passed && s.Status != fsm.Skipped
	})
	suffices := report != nil && (declared || report.Failed > 0 || !anyFailed)
	if suffices || o.Status == fsm.Canceled {
		return report
	}

	path := filepath.Join(t.Dir, logFile)
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || !anyFailed && info.Size() > maxPassedLog {
		return report
	}

	printed := junit.FromOutput(readPrintedTests(ctx, path, o.Steps), t.Mask())
	if printed == nil || report != nil && printed.Failed == 0 {
		return report
	}
	return withoutUnmasked(t, printed)
}

// readPrintedTests reads a log up to its end or to the first error.
func readPrintedTests(ctx context.Context, path string, steps []fsm.StepResult) testoutput.Results {
	log, err := joblog.Open(path, 0)
	if err != nil {
		return testoutput.Results{}
	}
	defer func() { _ = log.Close() }() // opened read-only

	return testoutput.Read(joblog.Join(func(yield func(joblog.Line, error) bool) {
		for ctx.Err() == nil {
			line, err := log.Next()
			if err != nil || line.Offset > joblog.DefaultLimit || !yield(line, nil) {
				return
			}
		}
	}), steps)
}
