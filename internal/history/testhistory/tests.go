package testhistory

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// Results returns the results of a test, newest build first: every run that records one, and NotFailed for the other
// builds of those jobs if that is known.
func (w *Window) Results(t testresult.Test) (results []Result) {
	recordedIn := make(map[string]bool)
	for _, b := range w.builds {
		for _, g := range b.groups {
			s, before := subject{job: g.name, test: g.recordedAs(t)}, len(results)
			for _, r := range g.runs {
				if result := s.test.In(r.Attempt.Tests); ran(result.Status) {
					results = append(results, Result{r, result, g.name, w.flakes.at(b, s)})
				}
			}
			if len(results) > before {
				recordedIn[g.name] = true
			} else if r := g.resultWithoutRun(s); r.Status == testresult.NotFailed {
				results = append(results, r)
			}
		}
	}
	return slices.DeleteFunc(results, func(r Result) bool { return !recordedIn[r.Group] })
}

// Oldest returns the ID of the oldest build, or 0.
func (w *Window) Oldest() fsm.BuildID {
	if len(w.builds) == 0 {
		return 0
	}
	return w.builds[len(w.builds)-1].ID
}

// Slow returns the tests that were among the slowest of a run. The one with the longest duration comes first.
func (w *Window) Slow() []*Stats {
	all, tests := make(statsByTest), make(map[[2]string]testresult.Test) // tests saves hashing each name again
	for _, r := range runsOf(w.builds) {
		if r.Attempt.Tests == nil {
			continue
		}
		for _, c := range r.Attempt.Tests.Slowest {
			name := [2]string{c.Suite, c.Name}
			if _, ok := tests[name]; !ok {
				tests[name] = testresult.New(c.Suite, c.Name)
			}
			all.add(tests[name], r.Build.ID, c.Time)
		}
	}
	return all.sorted(func(a, b *Stats) int { return cmp.Compare(b.Longest, a.Longest) })
}

// Suites returns the sorted suites in which a test with this name was failed, flaky or slow. Reports do not keep the
// names of other tests.
func (w *Window) Suites(name string) (suites []string) {
	for _, r := range runsOf(w.builds) {
		if report := r.Attempt.Tests; report != nil {
			for _, c := range slices.Concat(report.Failures, report.Flaky, report.Slowest) {
				if c.Name == name {
					suites = append(suites, c.Suite)
				}
			}
		}
	}
	slices.Sort(suites)
	return slices.Compact(suites)
}
