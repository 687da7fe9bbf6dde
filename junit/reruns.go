package junit

import (
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// reruns finds the flaky tests of an attempt. Tools report a rerun as a second test, so a test is flaky if it fails and
// then passes on the same host.
//
// A later report that repeats a passed test is not a rerun of the failures. It is another variant of the tests, such as
// that for another version of Python.
type reruns struct {
	ended    int                // reports that have been read
	failedIn map[testOnHost]int // the report with the last failure; 0 after a rerun has passed
	flaky    []testCase

	// The current report.
	laterPasses []testCase // of tests that failed in an earlier report
	isVariant   bool
}

type testOnHost struct {
	test *testState
	host uint64
}

func (c *testCase) onHost() testOnHost { return testOnHost{c.state, maphash.String(seed, c.host)} }

func (r *reruns) addFailure(c testCase) {
	if r.failedIn == nil {
		r.failedIn = make(map[testOnHost]int)
	}

	c.state.failed = true
	report, failedBefore := r.failedIn[c.onHost()]
	if !failedBefore {
		c.state.failingHosts++
	}
	if !failedBefore || report > 0 {
		r.failedIn[c.onHost()] = r.report()
	}
}

func (r *reruns) addPass(c testCase) {
	switch failedIn := r.failedIn[c.onHost()]; {
	case failedIn == 0 || !c.exactName:
		if c.flaky {
			r.list(c)
		}
	case failedIn == r.report():
		if c.repetition != repeatsAreTests {
			r.addRerun(c)
		}
	case len(r.laterPasses) < fsm.MaxFailures:
		r.laterPasses = append(r.laterPasses, c)
	}

	if t := c.state; c.exactName {
		if t.passedIn == 0 {
			t.passedIn = r.report()
		}
		t.time = max(t.time, c.Time)
		r.isVariant = r.isVariant || t.passedIn < r.report()
	}
}

// addRerun records a pass after a failure.
func (r *reruns) addRerun(c testCase) {
	if r.failedIn[c.onHost()] == 0 {
		return
	}

	r.failedIn[c.onHost()] = 0
	c.state.failingHosts--
	c.Text = ""
	r.list(c)
}

func (r *reruns) list(c testCase) {
	i := slices.IndexFunc(r.flaky, func(other testCase) bool { return other.state == c.state && other.host == c.host })
	switch {
	case i >= 0 && c.exactName:
		r.flaky[i].Text = cmp.Or(r.flaky[i].Text, c.Text)
	case len(r.flaky) < fsm.MaxFlaky:
		r.flaky = append(r.flaky, c)
	}
}

// report returns the number of the current report, starting at 1.
func (r *reruns) report() int { return r.ended + 1 }

func (r *reruns) endReport() {
	if !r.isVariant {
		for _, c := range r.laterPasses {
			r.addRerun(c)
		}
	}

	r.ended++
	r.laterPasses = nil
	r.isVariant = false
}

// flakyTests returns the flaky tests, without those that still fail on some host.
func (r *reruns) flakyTests() (tests []testCase) {
	for _, c := range r.flaky {
		if c.state.failingHosts == 0 {
			tests = append(tests, c)
		}
	}
	return tests
}
