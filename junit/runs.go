package junit

import "github.com/codepr/narwhal/fsm"

// maxBuildsSearched limits how many builds RunsOf searches for other runs of a commit.
const maxBuildsSearched = 500

// Runs holds the test reports of all runs of a commit, by job name.
type Runs map[string][]fsm.TestReport

// RunsOf returns the test reports of b's attempts, and of other builds of the same commit whose IDs are close to
// b's.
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
