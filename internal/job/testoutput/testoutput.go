// Package testoutput reads the results of tests from the output of go test, pytest, Jest, cargo test and TAP.
//
// Invariant: a line counts only as part of a run that its tool has summarized, so a stray "FAILED" names no test. Lines
// are kept whole, so that the caller can still mask their secrets.
//
// Start reading at Read.
package testoutput

import (
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/ansi"
)

const (
	// maxTests limits each list of tests.
	maxTests = 100_000
	// wholeSuite is the name of a failure outside the tests of a suite, as in package junit.
	wholeSuite = "(suite)"
)

// Results holds the results of some runs. A test may be listed several times.
type Results struct {
	Failed []fsm.TestCase
	Flaky  []fsm.TestCase // failed in a step that passed on a later try
	Passed []fsm.TestCase // most tools name them only in a verbose mode
	// Finished lists the suites that ran to their end, so that their other tests have not failed.
	Finished []string

	PassCount, SkipCount int // also of the tests that a tool only counts
}

func (r *Results) add(other Results) {
	r.Failed = appendLimited(r.Failed, other.Failed...)
	r.Flaky = appendLimited(r.Flaky, other.Flaky...)
	r.Passed = appendLimited(r.Passed, other.Passed...)
	r.Finished = appendLimited(r.Finished, other.Finished...)
	r.PassCount += other.PassCount
	r.SkipCount += other.SkipCount
}

func appendLimited[T any](list []T, more ...T) []T {
	return append(list, more[:min(len(more), maxTests-len(list))]...)
}

// step reads the output of one step. Each parser adds to the results when a run has ended.
type step struct {
	results Results

	goTest goParser
	goJSON goJSONParser
	pytest pytestParser
	jest   jestParser
	cargo  cargoParser
	tap    tapParser
}

func (s *step) add(line string) {
	s.goTest.add(line, &s.results)
	s.goJSON.add(line, &s.results)
	s.pytest.add(line, &s.results)
	s.jest.add(line, &s.results)
	s.cargo.add(line, &s.results)
	s.tap.add(line, &s.results)
}

// Read returns the results in a job's log. steps has the results of its steps.
func Read(log iter.Seq2[joblog.Line, error], steps []fsm.StepResult) (all Results) {
	outputs := make([]step, len(steps))
	for line, err := range log {
		if err == nil && line.Step >= 0 && line.Step < len(steps) {
			outputs[line.Step].add(ansi.Text(line.Text))
		}
	}

	for i := range outputs {
		r := &outputs[i].results
		outputs[i].tap.end(r)

		switch {
		case steps[i].Status != fsm.Passed || len(r.Failed) == 0:
		case steps[i].Tries > 1:
			r.Flaky, r.Failed = r.Failed, nil
		default: // the failures are expected, as in the tests of a test tool
			continue
		}
		all.add(*r)
	}
	return all
}

var countPattern = lazyregexp.New(`\b(\d{1,9}) ([a-z]+)`)

// addCounts adds the numbers of a summary such as "1 failed, 3 passed".
func (r *Results) addCounts(summary string) {
	for _, m := range countPattern.FindAllStringSubmatch(summary, -1) {
		n, _ := strconv.Atoi(m[1]) // it has only digits
		switch m[2] {
		case "passed", "xpassed":
			r.PassCount += n
		case "skipped", "ignored", "xfailed", "todo":
			r.SkipCount += n
		}
	}
}

// parseDuration returns 0 for an invalid or implausible duration.
func parseDuration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || d > 24*time.Hour {
		return 0
	}
	return d
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }
