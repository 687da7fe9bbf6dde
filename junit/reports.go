package junit

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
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

	sum    fsm.TestReport
	failed map[[2]string]bool       // failed tests; true once a test of the same name has passed
	passed map[uint32]time.Duration // the longest duration of each passed test, by hash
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
	err := parse(in, r.Secrets, r.addTest)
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
	err := parse(in, nil, r.addTest)
	return r.finish(r.sum), err
}

func (r *Reports) addTest(c testCase) error {
	if r.tests++; r.tests > MaxTests {
		return errTooManyTests
	}
	if r.RecordDurations {
		r.durations.add(&c)
	}
	suite, name := oneLine(c.Suite), oneLine(c.Name)
	c.Suite, c.Name = display.Truncate(suite, maxName), display.Truncate(name, maxName)
	c.exactName = c.Suite == suite && c.Name == name && name != ""
	if c.Name == "" {
		c.Name = testresult.Unnamed
	}
	c.Text = display.Truncate(c.Text, fsm.MaxFailureText)
	r.sum.Time += c.Time
	switch c.result {
	case skipped:
		r.sum.Skipped++
		return nil
	case failed:
		r.fail(c)
	case passed:
		r.pass(c)
	}
	if c.Time > 0 {
		c.Text = ""
		r.sum.Slowest = insertSlowest(r.sum.Slowest, c.TestCase)
	}
	return nil
}

func (r *Reports) fail(c testCase) {
	r.sum.Failed++
	if len(r.sum.Failures) < fsm.MaxFailures {
		r.sum.Failures = append(r.sum.Failures, c.TestCase)
	}
	if r.failed == nil {
		r.failed = make(map[[2]string]bool)
	}
	if key := [2]string{c.Suite, c.Name}; !r.failed[key] {
		r.failed[key] = false
	}
}

// pass records a passed test. If a test of the same name failed earlier, it is marked as flaky, because tools report
// a rerun as a second test. The failure still counts, because two different tests may share a name.
func (r *Reports) pass(c testCase) {
	r.sum.Passed++
	if r.passed == nil {
		r.passed = make(map[uint32]time.Duration)
	}
	if c.exactName {
		hash := testresult.Hash(c.Suite, c.Name)
		r.passed[hash] = max(r.passed[hash], c.Time)
	}
	key := [2]string{c.Suite, c.Name}
	if passedSince, failedBefore := r.failed[key]; failedBefore && !passedSince && c.exactName {
		r.failed[key] = true
		c.flaky, c.Text = true, ""
	}
	if c.flaky && len(r.sum.Flaky) < fsm.MaxFlaky {
		r.sum.Flaky = append(r.sum.Flaky, c.TestCase)
	}
}

// insertSlowest adds c to the list of slowest tests, which is sorted by descending time. On a tie, the earlier test
// comes first.
func insertSlowest(slowest []fsm.TestCase, c fsm.TestCase) []fsm.TestCase {
	i, _ := slices.BinarySearchFunc(slowest, c, func(a, b fsm.TestCase) int {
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
