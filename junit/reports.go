package junit

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/joblog/mask"
)

const (
	maxName   = 256 // bytes in a test or suite name
	maxBroken = 20  // unreadable reports that are listed by name
	maxReason = 300 // bytes in the reason why a report is unreadable
)

// Reports summarizes the reports of one attempt. The zero value is ready to use.
type Reports struct {
	// Secrets are masked in all text of the summary. It may be nil.
	Secrets *mask.Set
	// RecordDurations must be set before Add if Durations is to be called.
	RecordDurations bool

	durations durationTotals

	index             testIndex
	reruns            reruns
	failures, slowest []testCase
	previous          testCase      // in the current report
	firstReport       map[runID]int // see isCopy

	sum    fsm.TestReport // without its lists of tests
	broken int
	tests  int
	added  bool
}

var errTooManyTests = fmt.Errorf("the reports have more than %d tests", MaxTests)

// Add reads a report. name identifies it in messages. If the report cannot be read to its end, Add records it as
// broken and keeps the tests read so far.
func (r *Reports) Add(name string, in io.Reader) {
	r.added = true
	tests := r.tests
	err := r.read(in, maxAdded)
	syntax, isSyntax := errors.AsType[*xml.SyntaxError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF) || isSyntax && syntax.Msg == "unexpected EOF":
		r.Broken(name, fmt.Errorf("the report ends unexpectedly after %d tests", r.tests-tests))
	case err != nil && r.tests > tests:
		r.Broken(name, fmt.Errorf("after %d tests: %w", r.tests-tests, err))
	case err != nil:
		r.Broken(name, err)
	}
}

// Broken records a report that could not be opened or parsed.
func (r *Reports) Broken(name string, reason error) {
	r.added = true
	if r.broken++; r.broken <= maxBroken {
		r.sum.Broken = append(r.sum.Broken, display.Truncate(oneLine(maskSecrets(r.Secrets, name)), maxName)+": "+
			display.Truncate(oneLine(maskSecrets(r.Secrets, reason.Error())), maxReason))
	}
}

// Report returns the summary, or nil if no report was added.
func (r *Reports) Report() *fsm.TestReport {
	if !r.added {
		return nil
	}
	sum := r.sum
	if n := r.broken - len(sum.Broken); n > 0 {
		sum.Broken = append(slices.Clone(sum.Broken), fmt.Sprintf("and %d more", n))
	}
	sum = r.finish(sum)
	return &sum
}

// Parse reads one report. If it cannot read the report to its end, it returns the tests read so far and an error.
func Parse(in io.Reader) (fsm.TestReport, error) {
	var r Reports
	err := r.read(in, MaxSize)
	return r.finish(r.sum), err
}

func (r *Reports) read(in io.Reader, limit int64) error {
	r.previous = testCase{}
	defer r.reruns.endReport()
	return parse(in, limit, r.Secrets, r.addTest)
}

func (r *Reports) addTest(c testCase) error {
	if r.tests >= MaxTests {
		return errTooManyTests
	}

	original := c
	suite, name := oneLine(c.Suite), oneLine(c.Name)
	c.Suite, c.Name = display.Truncate(suite, maxName), display.Truncate(name, maxName)
	c.exactName = c.Suite == suite && c.Name == name && name != ""
	if c.Name == "" {
		c.Name = testresult.Unnamed
	}
	c.Text = display.Truncate(c.Text, fsm.MaxFailureText)
	c.state = r.index.add(&c)
	if r.isCopy(&c) {
		return nil
	}

	r.tests++
	if r.RecordDurations {
		r.durations.add(&original)
	}

	r.sum.Time += c.Time
	previous := r.previous
	r.previous = c
	if c.isTeardownOf(&previous) {
		r.addTeardown(c)
		return nil
	}

	r.revokePass(&c)
	switch c.result {
	case skipped:
		r.sum.Skipped++
		return nil
	case failed:
		r.fail(c)
	case passed:
		r.sum.Passed++
		r.reruns.addPass(c)
	}
	if c.Time > 0 {
		c.Text = ""
		r.slowest = insertSlowest(r.slowest, c)
	}
	return nil
}

// fail records a failure. It counts even if a rerun passes, because two different tests may share a name.
func (r *Reports) fail(c testCase) {
	r.sum.Failed++
	r.reruns.addFailure(c)
	if len(r.failures) < fsm.MaxFailures {
		r.failures = append(r.failures, c)
	}
}

// isTeardownOf reports whether c is an error that follows a failure of the same test. pytest writes both for one run.
func (c *testCase) isTeardownOf(previous *testCase) bool {
	return c.isError && previous.result == failed && !previous.isError && c.exactName && c.onHost() == previous.onHost()
}

// addTeardown adds the text of c to the last failure, if that is listed.
func (r *Reports) addTeardown(c testCase) {
	if len(r.failures) == r.sum.Failed {
		last := &r.failures[len(r.failures)-1]
		last.Text = display.Truncate(strings.Trim(last.Text+"\n"+c.Text, "\n"), fsm.MaxFailureText)
	}
}

// insertSlowest adds c to the list of slowest tests, which is sorted by descending time. On a tie, the earlier test
// comes first. A test is listed once, with its longest run.
func insertSlowest(slowest []testCase, c testCase) []testCase {
	if i := slices.IndexFunc(slowest, func(other testCase) bool { return other.state == c.state }); i >= 0 && c.exactName {
		if slowest[i].Time >= c.Time {
			return slowest
		}
		slowest = slices.Delete(slowest, i, i+1)
	}

	i, _ := slices.BinarySearchFunc(slowest, c, func(a, b testCase) int {
		return cmp.Or(cmp.Compare(b.Time, a.Time), -1)
	})
	if i == fsm.MaxSlowest {
		return slowest
	}
	slowest = slices.Insert(slowest, i, c)
	return slowest[:min(len(slowest), fsm.MaxSlowest)]
}

func oneLine(s string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s))
}
