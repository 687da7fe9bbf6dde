package testhistory

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// A test is flaky if it both failed and passed in the same job, in builds with the same source.

// source is the code that a build runs. Two refs are two sources, because they may get different secrets.
type source struct {
	ref, sha, base   string
	pipeline, inputs string
	whenEvent        fsm.Event
	belongsToRef     bool
	fork             bool
}

func (r Reader) sourceOf(b *fsm.Build) source {
	c := &b.Commit
	return source{
		ref: c.Ref, sha: c.SHA, base: b.Merge.Base, pipeline: c.Pipeline, inputs: fmt.Sprintf("%q", b.Inputs),
		whenEvent: c.WhenEvent, belongsToRef: r.belongsToRef(b), fork: r.State.Trust(b) == fsm.TrustFork,
	}
}

// flakes lists, for each subject, the runs in which it failed although it passes at that source. The newest is first.
type flakes map[subject][]flake

type flake struct {
	Run
	source source
	test   fsm.TestCase // zero for a step
}

// at reports whether s is flaky at the source of a build.
func (f flakes) at(b *build, s subject) bool {
	return slices.ContainsFunc(f[s], func(found flake) bool { return found.source == b.source })
}

// sourceRuns holds the builds of one source.
type sourceRuns struct {
	builds []*build
	passes map[jobSubject]bool // cached results of anyPasses; a schedule may repeat one failure in every build
}

type jobSubject struct {
	subject
	jobName string
}

func (runs *sourceRuns) anyPasses(s subject, job string) bool {
	passes, known := runs.passes[jobSubject{s, job}]
	if !known {
		passes = slices.ContainsFunc(runs.builds, func(b *build) bool { return b.passes(s, job) })
		runs.passes[jobSubject{s, job}] = passes
	}
	return passes
}

func findFlakes(builds []*build) flakes {
	found, bySource := make(flakes), make(map[source]*sourceRuns)
	for _, b := range builds {
		if bySource[b.source] == nil {
			bySource[b.source] = &sourceRuns{passes: make(map[jobSubject]bool)}
		}
		bySource[b.source].builds = append(bySource[b.source].builds, b)
	}
	for g, r := range runsOf(builds) {
		if !g.build.source.fork {
			found.add(g, r, bySource[g.build.source])
		}
	}
	return found
}

// add records the flaky failures of one of g's runs.
func (f flakes) add(g *jobGroup, r Run, sameSource *sourceRuns) {
	record := func(s subject, c fsm.TestCase) {
		if n := len(f[s]); n == 0 || f[s][n-1].Run != r {
			f[s] = append(f[s], flake{r, g.build.source, c})
		}
	}
	if report := r.Attempt.Tests; report != nil {
		for _, c := range report.Flaky {
			record(g.subjectOf(c), c)
		}
	}
	if len(sameSource.builds) == 1 && len(g.runs) == 1 {
		return
	}
	if r.Attempt.Cause == fsm.CauseOOM && r.Attempt.MemoryLimit > 0 { // later runs get a higher limit
		return
	}
	for _, s := range g.failures(r) {
		if sameSource.anyPasses(s, r.Job.Name) {
			result := g.resultOf(s, r.Attempt)
			record(s, fsm.TestCase{Suite: s.test.Suite, Name: s.test.Name, Time: result.Time, Text: result.Text})
		}
	}
}

// passes reports whether s has passed in a run of the job with this name, or in the shard to which it has moved.
func (b *build) passes(s subject, job string) bool {
	g := b.byName[s.job]
	if g == nil {
		return false
	}
	if g.passesUnnamed(s, job) {
		return true
	}

	passed, failed := false, false
	for _, r := range g.runs {
		status := g.resultOf(s, r.Attempt).Status
		if status == testresult.Passed && r.Job.Name == job {
			return true
		}
		passed, failed = passed || status == testresult.Passed, failed || status == testresult.Failed
	}
	return s.isTest() && passed && !failed && !g.keeps(job)
}

// keeps reports whether g retries only other shards than the job with this name. No test has moved then.
func (g *jobGroup) keeps(job string) bool {
	return slices.ContainsFunc(g.jobs, func(j *fsm.Job) bool { return j.Name == job && j.TakenFrom != nil })
}

// FlakyIn returns the tests of a job's report that it lists as flaky, or that are flaky in a window from ReadCommit.
// They are sorted by name.
func (w *Window) FlakyIn(j *fsm.Job, report *fsm.TestReport) []fsm.TestCase {
	name, tests := GroupName(j), slices.Clone(report.Flaky)
	for s, all := range w.flakes {
		if s.job != name || !s.isTest() {
			continue
		}
		sameJob := slices.ContainsFunc(all, func(f flake) bool { return f.Job.Name == j.Name })
		if status := s.test.In(report).Status; ran(status) || sameJob && status != testresult.NotRun {
			tests = append(tests, all[0].test)
		}
	}
	byName := func(a, b fsm.TestCase) int { return cmp.Or(cmp.Compare(a.Suite, b.Suite), cmp.Compare(a.Name, b.Name)) }
	slices.SortStableFunc(tests, byName)
	return slices.CompactFunc(tests, func(a, b fsm.TestCase) bool { return byName(a, b) == 0 })
}

// Stats describes a flaky or a slow test.
type Stats struct {
	testresult.Test
	Times   int           // its flaky failures, or the runs in which it was among the slowest
	Latest  fsm.BuildID   // the latest build with such a run
	Longest time.Duration // the longest of these runs
	// Cost is the number of builds in which this test failed, and which failed only because of flaky tests.
	Cost int
}

// statsByTest collects Stats.
type statsByTest map[testresult.Test]*Stats

func (all statsByTest) add(t testresult.Test, b fsm.BuildID, took time.Duration) {
	if all[t] == nil {
		all[t] = &Stats{Test: t}
	}
	s := all[t]
	s.Times, s.Latest, s.Longest = s.Times+1, max(s.Latest, b), max(s.Longest, took)
}

// sorted returns the tests in the given order. Ties are ordered by name.
func (all statsByTest) sorted(order func(a, b *Stats) int) (list []*Stats) {
	for _, s := range all {
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *Stats) int {
		return cmp.Or(order(a, b), cmp.Compare(a.Suite, b.Suite), cmp.Compare(a.Name, b.Name))
	})
	return list
}

// Flaky returns the flaky tests. Those that have cost the most builds come first.
func (w *Window) Flaky() []*Stats {
	all := make(statsByTest)
	for s, found := range w.flakes {
		for _, f := range found {
			if s.isTest() {
				all.add(s.test, f.Build.ID, f.test.Time)
			}
		}
	}
	for _, b := range w.builds {
		for t := range w.flakyCauses(b) {
			all[t].Cost++
		}
	}
	return all.sorted(func(a, b *Stats) int { return cmp.Or(b.Cost-a.Cost, b.Times-a.Times) })
}

// flakyCauses returns the tests that made b fail, if all of them are flaky and nothing else has failed.
func (w *Window) flakyCauses(b *build) map[testresult.Test]bool {
	if b.Result() != fsm.Failed {
		return nil
	}
	causes := make(map[testresult.Test]bool)
	for _, g := range b.groups {
		for _, j := range g.jobs {
			if j.Status != fsm.Failed && j.Status != fsm.Errored || j.Allowed() {
				continue
			}
			r, ok := g.lastRun(j)
			if !ok || j.TakenFrom != nil || !failedOnlyInListedTests(r.Attempt) {
				return nil
			}
			for _, s := range g.failures(r) {
				if !w.flakes.at(b, s) {
					return nil
				}
				causes[s.test] = true
			}
		}
	}
	return causes
}

func failedOnlyInListedTests(a *fsm.Attempt) bool {
	return a.Status == fsm.Failed && a.Tests != nil && a.Tests.Failed > 0 && a.Tests.Failed == len(a.Tests.Failures)
}
