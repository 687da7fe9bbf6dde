package testhistory

// This file has the rules for tests that are read from a job's output. Many tools print only the tests that fail, so
// only the job's result shows that such a test is fixed.

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// markReportUsers marks the jobs whose tests all come from JUnit reports. If such a job passes without a report, it may
// have run no test.
func markReportUsers(builds []*build) {
	reported, printed := make(map[string]bool), make(map[string]bool)
	for g, r := range runsOf(builds) {
		switch tests := r.Attempt.Tests; {
		case tests == nil:
		case tests.FromOutput:
			printed[g.name] = true
		default:
			reported[g.name] = true
		}
	}

	for _, b := range builds {
		for _, g := range b.groups {
			g.usesReports = reported[g.name] && !printed[g.name]
		}
	}
}

// passedWithoutReport reports whether an attempt has no failed step, and neither has nor needs a JUnit report.
func (g *jobGroup) passedWithoutReport(a *fsm.Attempt) bool {
	if g.usesReports || a.Tests != nil && !a.Tests.FromOutput {
		return false
	}
	return a.Status == fsm.Passed && !slices.ContainsFunc(a.Steps, func(s fsm.StepResult) bool { return s.Allowed })
}

// passesUnnamed reports whether the job with this name has passed without naming the test s, which has not moved to a
// shard that failed.
func (g *jobGroup) passesUnnamed(s subject, job string) (passed bool) {
	for _, r := range g.runs {
		status := g.resultOf(s, r.Attempt).Status
		if r.Job.Name != job && status == testresult.Failed {
			return false
		}
		if r.Job.Name == job && status == testresult.NotFailed && g.passedWithoutReport(r.Attempt) {
			passed = true
		}
	}
	return passed
}
