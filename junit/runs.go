package junit

import "github.com/codepr/narwhal/fsm"

// sameCommit bounds the builds that are looked through for other runs of a commit.
const maxBuildsSearched = 500

// Runs are the reports of all runs of a commit, by the jobs' names.
type Runs map[string][]fsm.TestReport

// RunsOf gives those of a build's commit: its own attempts, and those of the newest
// builds around it of the same commit.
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

// Flaky are the report's own, and those that another run of the job contradicts.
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
