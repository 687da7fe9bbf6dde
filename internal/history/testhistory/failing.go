package testhistory

import (
	"iter"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// Failure is a test that fails at the latest commit of a ref at which it has a result.
type Failure struct {
	testresult.Test
	Jobs          []string // the jobs in which it began to fail in the same build
	Latest, First Result
	Builds        int // in which it has failed since First
	// LastPass is the result before First. Its Build is nil if the window has none. Its status may be NotFailed.
	LastPass Result
	// Untested is the number of commits between LastPass and First whose builds have no result for the test.
	Untested int
}

// results yields the known results of s in the builds that are comparable to like, with their indexes in w.ordered,
// newest commit first.
func (w *Window) results(s subject, like *fsm.Build) iter.Seq2[int, Result] {
	return func(yield func(int, Result) bool) {
		for i, b := range w.ordered {
			g := b.byName[s.job]
			if g == nil || !Comparable(like, b.Build) {
				continue
			}
			r := g.result(s)
			if r.Status == testresult.NotRun && len(b.Inputs) < len(like.Inputs) { // the inputs may select the test
				continue
			}
			r.Flaky = w.flakes.at(b, s)
			if r.Status != testresult.Unknown && !yield(i, r) {
				return
			}
		}
	}
}

// failure returns the current failure of s in the builds that are comparable to like. A test that has been removed or
// is skipped has none.
func (w *Window) failure(s subject, like *fsm.Build) (f Failure, ok bool) {
	f = Failure{Test: s.test, Jobs: []string{s.job}}
	first := 0
	for i, r := range w.results(s, like) {
		switch {
		case r.Status == testresult.Failed:
			if f.Builds == 0 {
				f.Latest = r
			}
			f.First, f.Builds, first = r, f.Builds+1, i
		case f.Builds == 0:
			return f, false
		case r.Status != testresult.NotRun:
			f.LastPass, f.Untested = r, commitsBetween(w.ordered[first:i+1])
			return f, true
		}
	}
	return f, f.Builds > 0
}

// commitsBetween counts the commits of builds, apart from those of the first and the last.
func commitsBetween(builds []*build) int {
	commits := make(map[string]bool)
	for _, b := range builds {
		commits[b.Commit.SHA] = true
	}
	delete(commits, builds[0].Commit.SHA)
	delete(commits, builds[len(builds)-1].Commit.SHA)
	return len(commits)
}

// Failing returns at most limit current failures of the wanted tests, and whether there are more. Those that began last
// come first. A window of several refs has none.
func (w *Window) Failing(wanted func(testresult.Test) bool, limit int) (failing []Failure, more bool) {
	listed := make(map[subject]bool)
	for s, b := range w.failedTests() {
		if listed[s] || !wanted(s.test) {
			continue
		}
		f, ok := w.failure(s, b)
		if !ok {
			continue
		}
		listed[s] = true
		if i := slices.IndexFunc(failing, f.beganWith); i >= 0 {
			failing[i].Jobs = append(failing[i].Jobs, s.job)
			continue
		}
		if more = len(failing) == limit; more {
			break
		}
		failing = append(failing, f)
	}
	place := func(b *fsm.Build) int {
		return slices.IndexFunc(w.ordered, func(other *build) bool { return other.Build == b })
	}
	slices.SortStableFunc(failing, func(a, b Failure) int { return place(a.First.Build) - place(b.First.Build) })
	return failing, more
}

func (f *Failure) beganWith(other Failure) bool {
	return f.Test == other.Test && f.First.Build == other.First.Build && f.lastGoodCommit() == other.lastGoodCommit()
}

// lastGoodCommit returns the SHA of LastPass, or "". After a retry of some jobs, several builds have its passes.
func (f *Failure) lastGoodCommit() string {
	if f.LastPass.Build == nil {
		return ""
	}
	return f.LastPass.Build.Commit.SHA
}

// failedTests yields each test that has failed in a job, with the build, beginning with the newest commit. It yields a
// test once for each pipeline file and set of inputs.
func (w *Window) failedTests() iter.Seq2[subject, *fsm.Build] {
	type variant struct {
		subject
		pipeline, inputs string
	}
	return func(yield func(subject, *fsm.Build) bool) {
		seen := make(map[variant]bool)
		for g, r := range runsOf(w.ordered) {
			for _, s := range g.failures(r) {
				v := variant{s, g.build.source.pipeline, g.build.source.inputs}
				if s.isTest() && !seen[v] && !yield(s, r.Build) {
					return
				}
				seen[v] = true
			}
		}
	}
}

// runsOf yields the runs of builds, each with its group.
func runsOf(builds []*build) iter.Seq2[*jobGroup, Run] {
	return func(yield func(*jobGroup, Run) bool) {
		for _, b := range builds {
			for _, g := range b.groups {
				for _, r := range g.runs {
					if !yield(g, r) {
						return
					}
				}
			}
		}
	}
}
