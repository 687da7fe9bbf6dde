package runner

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/coverage"
	"github.com/codepr/narwhal/internal/job/reportfinder"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/junit"
)

// collectReports adds the job's tests and coverage to its outcome.
func (at *archiveTransfer) collectReports(ctx context.Context, t executor.Task, o *fsm.Outcome, logf logFunc) {
	spec := t.Work.Spec.Artifacts
	declaresTests := spec != nil && len(spec.JUnit) > 0
	declaresCoverage := spec != nil && len(spec.Coverage) > 0

	if declaresTests || t.Work.DetectReports {
		o.Tests, o.Durations = at.summarizeTests(ctx, t)
	}
	if o.Tests != nil && len(o.Tests.Flaky) > 0 && o.Cause == fsm.CauseFailure && !at.failsAfterReports(ctx, t, o.Steps) {
		rejectFalseReruns(o.Tests)
	}
	if t.Work.DetectReports {
		o.Tests = withPrintedTests(ctx, t, o, declaresTests)
	}

	if declaresCoverage || t.Work.DetectReports {
		o.Coverage = at.summarizeCoverage(ctx, t, logf)
	}
}

// summarizeTests summarizes the job's JUnit reports, with its secrets masked. It returns nil if there are none.
// Unreadable reports are listed in the summary. For a parallel job, it also returns the durations of the tests.
func (at *archiveTransfer) summarizeTests(ctx context.Context, t executor.Task) (*fsm.TestReport, fsm.DurationTable) {
	shards := t.Work.Spec.Shard.Total
	summary := junit.Reports{Secrets: t.Mask(), RecordDurations: shards > 0}
	err := at.eachReport(ctx, t, executor.JUnitFile, func(e archive.Entry, r io.Reader) { summary.Add(e.Path, r) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		summary.Broken("test reports", err)
	}
	return withoutUnmasked(t, summary.Report()), summary.Durations(fsm.MaxDurations / max(shards, 1))
}

// failsAfterReports reports whether the first step that has failed started after the last JUnit report was written. The
// steps that ran the tests have then passed. An archive has times in whole seconds.
func (at *archiveTransfer) failsAfterReports(ctx context.Context, t executor.Task, steps []fsm.StepResult) bool {
	isLater := slices.ContainsFunc(steps, func(s fsm.StepResult) bool { return s.Status == fsm.Failed })
	err := at.eachReport(ctx, t, executor.JUnitFile, func(e archive.Entry, _ io.Reader) {
		isLater = isLater && !slices.ContainsFunc(steps, func(s fsm.StepResult) bool {
			return s.Status == fsm.Failed && !s.StartedAt.After(e.ModTime)
		})
	})
	return err == nil && isLater
}

// rejectFalseReruns corrects the report of a failed job in which each failure seems to have passed on a rerun. The job
// would then have passed, so the passes are those of other tests with the same names.
func rejectFalseReruns(r *fsm.TestReport) {
	isNotFlaky := func(c fsm.TestCase) bool { return !listsTest(r.Flaky, c) }
	if r.Failed > len(r.Failures) || slices.ContainsFunc(r.Failures, isNotFlaky) {
		return
	}

	r.Flaky = slices.DeleteFunc(r.Flaky, func(c fsm.TestCase) bool { return listsTest(r.Failures, c) })
}

func listsTest(list []fsm.TestCase, test fsm.TestCase) bool {
	return slices.ContainsFunc(list, func(c fsm.TestCase) bool { return c.Suite == test.Suite && c.Name == test.Name })
}

// withoutUnmasked reduces a report to its counts if the job has secrets that this node cannot mask.
func withoutUnmasked(t executor.Task, r *fsm.TestReport) *fsm.TestReport {
	if r == nil || t.SecretsKnown() {
		return r
	}
	return r.CountsOnly("test details were omitted because the job's secrets could not be decrypted to mask them")
}

// summarizeCoverage merges the job's coverage reports. It returns nil if they list no code. An unreadable report
// causes a warning.
func (at *archiveTransfer) summarizeCoverage(ctx context.Context, t executor.Task, logf logFunc) *fsm.Coverage {
	var reports coverage.Reports
	unreadable := 0
	warn := func(name string, err error) {
		unreadable++
		switch {
		case unreadable > maxWarnings:
		case t.SecretsKnown():
			at.warnf(t, logf, "coverage: cannot read %s: %v", name, err)
		default: // the name and the error could not be masked
			at.warnf(t, logf, "coverage: cannot read a report")
		}
	}
	err := at.eachReport(ctx, t, coverage.ArchiveFile, func(e archive.Entry, r io.Reader) {
		if err := reports.Add(e.Path, r); err != nil && ctx.Err() == nil {
			warn(e.Path, err)
		}
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) && ctx.Err() == nil {
		warn("the reports", err)
	}
	sum := reports.Sum()
	if sum.Total == 0 {
		return nil
	}
	sum.Incomplete = unreadable > 0
	logf("coverage: %s", display.Coverage(sum.Covered, sum.Total))
	return &sum
}

// eachReport calls add for each file in an archive of reports that the job has packed.
func (at *archiveTransfer) eachReport(ctx context.Context, t executor.Task, file string, add func(archive.Entry, io.Reader)) error {
	f, err := openOutput(t, file, at.limits.withDefaults().Reports)
	if err != nil {
		return err
	}
	err = archive.Each(ctx, f, reportfinder.Limits, func(e archive.Entry, r io.Reader) error {
		if e.Mode.IsRegular() {
			add(e, r)
		}
		return nil
	})
	return errors.Join(err, f.Close())
}
