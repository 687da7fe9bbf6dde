package junit

// This file decides what it means if a test occurs twice. reruns.go has the usual case, a rerun after a failure.

import (
	"hash/maphash"
	"time"
)

// repetition is the reason why a tool writes the same test twice in one suite.
type repetition int

const (
	// repeatsAreRuns means that each element is a run with its own result.
	repeatsAreRuns repetition = iota
	// repeatsAreTests means that several tests can have one name, and that only the last run of each is written.
	repeatsAreTests
	// repeatsFollowFailures means that each element but the last is a failed run, although it has no result.
	repeatsFollowFailures
)

// repetitionOf returns the repetition of the tool that gives a testsuite or testsuites element this name by default.
func repetitionOf(name string) repetition {
	switch name {
	case "jest tests", "vitest tests", "Mocha Tests", "rspec":
		return repeatsAreTests
	case "pytest":
		return repeatsFollowFailures
	}
	return repeatsAreRuns
}

// suiteElement identifies a suite among those of all reports.
type suiteElement struct{ report, number int }

// revokePass corrects the count if c shows that the previous element of its test was a failed run.
func (r *Reports) revokePass(c *testCase) {
	if c.repetition != repeatsFollowFailures || !c.exactName {
		return
	}

	element := suiteElement{r.reruns.report(), c.suiteNumber}
	if c.state.lastPassIn == element {
		r.sum.Passed--
		c.flaky = true
	}

	c.state.lastPassIn = suiteElement{}
	if c.result == passed {
		c.state.lastPassIn = element
	}
}

// runID identifies one run of a test.
type runID struct {
	test     testOnHost
	suiteRun uint64 // a hash of testCase.suiteRun
	result   result
	time     time.Duration
}

// isCopy reports whether an earlier report has the run c, as if one of the two is a merged report.
func (r *Reports) isCopy(c *testCase) bool {
	if c.suiteRun == "" {
		return false
	}
	if r.firstReport == nil {
		r.firstReport = make(map[runID]int)
	}

	id := runID{c.onHost(), maphash.String(seed, c.suiteRun), c.result, c.Time}
	if first, ok := r.firstReport[id]; ok {
		return first < r.reruns.report()
	}

	r.firstReport[id] = r.reruns.report()
	return false
}
