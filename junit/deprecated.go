package junit

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// Flaky compares two runs of the same job at the same commit. It returns the tests that either run marked as flaky,
// followed by those that failed in one run and passed in the other. Within each group a's tests come first, and no
// test is listed twice.
//
// A test that was skipped or not run in the other run is not flaky. Each report records a limited number of failures
// and passes, so some flaky tests may be missed.
//
// Deprecated: Use client.Client.Tests. The server compares only runs of the same code, and ignores forks.
func Flaky(a, b fsm.TestReport) []fsm.TestCase {
	var out []fsm.TestCase
	for _, c := range slices.Concat(a.Flaky, b.Flaky, failedOnlyIn(&a, &b), failedOnlyIn(&b, &a)) {
		if !containsTest(out, c) {
			out = append(out, c)
		}
	}
	return out
}

// failedOnlyIn returns the tests that failed in a and passed in b.
func failedOnlyIn(a, b *fsm.TestReport) (out []fsm.TestCase) {
	for _, c := range a.Failures {
		if testresult.New(c.Suite, c.Name).In(b).Status == testresult.Passed {
			out = append(out, c)
		}
	}
	return out
}

func containsTest(list []fsm.TestCase, c fsm.TestCase) bool {
	return slices.ContainsFunc(list, func(l fsm.TestCase) bool { return l.Suite == c.Suite && l.Name == c.Name })
}

// maxBuildsSearched limits how many builds RunsOf searches for other runs of a commit.
const maxBuildsSearched = 500

// Runs holds the test reports of all runs of a commit, by job name.
//
// Deprecated: Use client.Client.Tests. The server compares only runs of the same code, and ignores forks.
type Runs map[string][]fsm.TestReport

// RunsOf returns the test reports of b's attempts, and of other builds of the same commit whose IDs are close to
// b's.
//
// Deprecated: Use client.Client.Tests. The server compares only runs of the same code, and ignores forks.
func RunsOf(s *fsm.State, b *fsm.Build) Runs {
	runs := make(Runs)
	searched := 0
	for other := range s.Builds(b.ID + maxBuildsSearched/2) {
		if searched++; searched > maxBuildsSearched {
			break
		}
		if other.Commit.Repo != b.Commit.Repo || other.Commit.SHA != b.Commit.SHA {
			continue
		}
		for j := range s.Jobs(other.ID) {
			for _, a := range j.Attempts {
				if a.Tests != nil {
					runs[j.Name] = append(runs[j.Name], *a.Tests)
				}
			}
		}
	}
	return runs
}

// Flaky returns the tests that report marks as flaky, and those that had the opposite result in another run of the
// job.
func (r Runs) Flaky(job string, report fsm.TestReport) []fsm.TestCase {
	out := Flaky(report, report)
	for _, other := range r[job] {
		for _, c := range Flaky(report, other) {
			if !containsTest(out, c) {
				out = append(out, c)
			}
		}
	}
	return out
}
