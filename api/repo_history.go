package api

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/junit"
)

const (
	maxHistory = 10_000 // builds to scan
	maxTests   = 10     // length of the lists of slowest and flaky tests
)

// repoHistory summarizes the builds of a repository.
type repoHistory struct {
	newest *fsm.Build
	builds int
	ended  []*fsm.Build // the latest builds that have a verdict, newest first
}

// repoHistories groups builds by repository, with the most recently built repository first. It keeps at most keep
// finished builds per repository.
func repoHistories(builds iter.Seq[*fsm.Build], keep int) []*repoHistory {
	byRepo := make(map[string]*repoHistory)
	var all []*repoHistory
	scanned := 0
	for b := range builds {
		if scanned++; scanned > maxHistory {
			break
		}
		history := byRepo[b.Commit.Repo]
		if history == nil {
			history = &repoHistory{newest: b}
			byRepo[b.Commit.Repo] = history
			all = append(all, history)
		}
		history.builds++
		if len(history.ended) < keep && hasVerdict(b) {
			history.ended = append(history.ended, b)
		}
	}
	return all
}

// hasVerdict reports whether a build passed, failed or errored.
func hasVerdict(b *fsm.Build) bool {
	return b.Status == fsm.Passed || b.Status == fsm.Failed || b.Status == fsm.Errored
}

func buildDuration(b *fsm.Build) time.Duration {
	if b.StartedAt.IsZero() || b.EndedAt.Before(b.StartedAt) {
		return 0
	}
	return b.EndedAt.Sub(b.StartedAt)
}

// median sorts all and returns its median. all must not be empty.
func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}

// notableTests returns the slowest and the flakiest tests of builds. A test is flaky if it both failed and passed at
// the same commit.
func notableTests(s *fsm.State, builds []*fsm.Build) (slow, flaky []RepoTest) {
	type key struct{ suite, name string }
	slowest, flakiest := make(map[key]*RepoTest), make(map[key]*RepoTest)
	record := func(in map[key]*RepoTest, c *fsm.TestCase, b fsm.BuildID) {
		k := key{c.Suite, c.Name}
		if in[k] == nil {
			in[k] = &RepoTest{Suite: c.Suite, Name: c.Name, Build: b}
		}
		in[k].Time, in[k].Times = max(in[k].Time, c.Time), in[k].Times+1
	}
	type run struct{ sha, job string }
	previous := make(map[run]fsm.TestReport)
	for _, b := range builds {
		for j := range s.Jobs(b.ID) {
			for i := range j.Attempts {
				report := j.Attempts[i].Tests
				if report == nil || j.TakenFrom != nil { // a reused job counts in the build that ran it
					continue
				}
				for i := range report.Slowest {
					record(slowest, &report.Slowest[i], b.ID)
				}
				r := run{b.Commit.SHA, j.Name}
				plain := *report
				plain.Flaky = nil // otherwise the next run would count them again
				for _, c := range slices.Concat(report.Flaky, junit.Flaky(plain, previous[r])) {
					record(flakiest, &c, b.ID)
				}
				previous[r] = plain
			}
		}
	}
	slow = topTests(slowest, func(a, b *RepoTest) int { return cmp.Compare(b.Time, a.Time) })
	return slow, topTests(flakiest, func(a, b *RepoTest) int { return cmp.Compare(b.Times, a.Times) })
}

// topTests returns the first maxTests tests in the given order. Ties are ordered by name.
func topTests[K comparable](tests map[K]*RepoTest, order func(a, b *RepoTest) int) []RepoTest {
	var all []RepoTest
	for _, t := range tests {
		all = append(all, *t)
	}
	slices.SortFunc(all, func(a, b RepoTest) int {
		return cmp.Or(order(&a, &b), cmp.Compare(a.Suite, b.Suite), cmp.Compare(a.Name, b.Name))
	})
	return all[:min(len(all), maxTests)]
}
