package api

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/junit"
)

// maxTests is the length of the lists of slowest and flaky tests.
const maxTests = 10

// median sorts all and returns its median. all must not be empty.
func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}

// notableTests returns the slowest and the flakiest tests of builds. A test is flaky if it both failed and passed at
// the same commit.
func notableTests(builds []*fsm.BuildRecord) (slow, flaky []RepoTest) {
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
	for _, build := range builds {
		b := build.Build
		for _, j := range build.Jobs {
			for i := range j.Attempts {
				report := j.Attempts[i].Tests
				if report == nil || j.TakenFrom != nil || j.ReusedFrom != nil { // a reused job counts in the build that ran it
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
