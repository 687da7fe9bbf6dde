package supervise

// This file saves the reports that a job writes without declaring them. No error here changes the job's result.

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/job/coverage"
	"github.com/codepr/narwhal/internal/job/reportfinder"
	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	// detectTimeout is well below the time that the leader waits for a job after its timeout.
	detectTimeout = 15 * time.Second
	// maxListedReports is the number of reports of each kind that the job log names.
	maxListedReports = 5
)

// startDetection returns a function that the caller must call when the job has ended.
func (r *run) startDetection() (stop func()) {
	if !r.task.DetectReports {
		return func() {}
	}

	r.reports = reportfinder.New(r.task.Dir, filepath.Join(r.dir, OutDir))
	return r.reports.Close
}

// saveDetectedReports packs the reports of each kind for which the job lists no paths.
func (r *run) saveDetectedReports(ctx context.Context) {
	declared := r.task.Artifacts
	if declared == nil {
		declared = new(Artifacts)
	}
	wantsTests, wantsCoverage := len(declared.JUnit) == 0, len(declared.Coverage) == 0
	if r.reports == nil || r.reportsUnmasked.Load() || !wantsTests && !wantsCoverage {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, detectTimeout)
	defer cancel()

	found, complete, err := r.reports.Find(ctx)
	if err != nil {
		r.log.Printf("cannot search for reports: %v", err)
		return
	}
	if !complete {
		r.log.Printf("the workspace has too many files to search all for reports; " +
			"if one is missing, write it to the top directory as junit.xml or coverage.xml")
	}

	var tests, covered []reportfinder.Report
	for _, report := range found {
		if report.Format.IsCoverage() {
			covered = append(covered, report)
		} else {
			tests = append(tests, report)
		}
	}

	if wantsTests {
		r.packDetected(ctx, "test report", reportfinder.TestsFile, tests)
	}
	if wantsCoverage {
		r.packDetected(ctx, "coverage report", coverage.ArchiveFile, covered)
	}
}

func (r *run) packDetected(ctx context.Context, kind, file string, reports []reportfinder.Report) {
	reports, omitted := reportfinder.WithinLimits(reports)
	if len(omitted) > 0 {
		r.log.Printf("omitted %s above the limit of %s or %d files for all: %s", display.Count(len(omitted), kind),
			display.Bytes(reportfinder.Limits.Bytes), reportfinder.Limits.Entries, reportNames(omitted))
	}
	if len(reports) == 0 {
		return
	}

	r.log.Printf("found %s: %s", display.Count(len(reports), kind), reportNames(reports))
	if err := writeReports(ctx, filepath.Join(r.dir, OutDir, file), reports); err != nil {
		r.log.Printf("cannot save the %ss: %v", kind, err)
	}
}

func reportNames(reports []reportfinder.Report) string {
	var names []string
	for _, report := range reports[:min(len(reports), maxListedReports)] {
		names = append(names, report.Name)
	}
	if len(reports) > len(names) {
		names = append(names, display.Ellipsis)
	}
	return strings.Join(names, ", ")
}

// writeReports creates an archive. It does not wait for the disk: if the host crashes, the attempt is lost anyway.
func writeReports(ctx context.Context, path string, reports []reportfinder.Report) error {
	part := path + ".part"
	out, err := os.OpenFile(part, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
	if err != nil {
		return err
	}
	defer os.Remove(part) // unless it is renamed

	if err := errors.Join(reportfinder.Pack(ctx, out, reports), out.Close()); err != nil {
		return err
	}
	return os.Rename(part, path)
}
