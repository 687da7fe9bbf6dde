// Package testresult stores the passed tests in an fsm.TestReport, and looks up one test's result in a report.
//
// A report names its failed, flaky and slowest tests. For each other passed test it has at most a hash of the name and
// one byte for the duration. Both encodings are stored data, and must not change.
package testresult

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// Status is the result of a test in a report.
type Status string

// The statuses.
const (
	Passed Status = "passed"
	Failed Status = "failed"
	// NotFailed means that the test is not among the failures, and that the report does not record each pass.
	NotFailed Status = "not_failed"
	// NotRun means that the test was skipped, or is not in the report.
	NotRun Status = "not_run"
	// Unknown means that there is no report, or that the test may be one of the failures that it omits.
	Unknown Status = ""
)

// Unnamed is the name of a test that has none. Several tests may share it, or a truncated name, so neither ever counts
// as passed.
const Unnamed = "(without a name)"

const hashSize = 4

// Hash returns a 32-bit hash of a test's name. Two names collide with a probability of one in four billion.
func Hash(suite, name string) uint32 {
	sum := sha256.Sum256([]byte(suite + "\x00" + name))
	return binary.BigEndian.Uint32(sum[:])
}

// SuiteHash returns the hash with which a report from a job's output records that a suite ran to its end.
func SuiteHash(suite string) uint32 { return Hash(suite, "") }

// SetPasses stores the hashes and durations of the passed tests in the space that r has left. If not all hashes fit, it
// keeps the lowest, so that every run keeps the same tests. It omits the durations if they would displace a hash.
func SetPasses(r *fsm.TestReport, passes map[uint32]time.Duration) {
	budget, hashes := max(0, fsm.MaxReport-r.Size()), slices.Sorted(maps.Keys(passes))
	hashes = hashes[:min(len(hashes), fsm.MaxPasses, budget/hashSize)]
	for _, h := range hashes {
		r.Passes = binary.BigEndian.AppendUint32(r.Passes, h)
		if len(hashes)*(hashSize+1) <= budget {
			r.PassTimes = append(r.PassTimes, encodeTime(passes[h]))
		}
	}
}

// stepsPerDoubling makes a byte cover 1 ms to 12 hours, with an error of at most 3.6 %. Zero is anything shorter.
const stepsPerDoubling = 10

func encodeTime(d time.Duration) byte {
	if d < time.Millisecond {
		return 0
	}
	return byte(min(1+math.Round(stepsPerDoubling*math.Log2(float64(d)/float64(time.Millisecond))), math.MaxUint8))
}

func decodeTime(code byte) time.Duration {
	if code == 0 {
		return 0
	}
	return time.Duration(math.Exp2(float64(code-1)/stepsPerDoubling) * float64(time.Millisecond)).Round(time.Microsecond)
}

// Test identifies a test. Create it with New.
type Test struct {
	Suite, Name string
	hash        uint32
}

// New returns the test with a name.
func New(suite, name string) Test { return Test{suite, name, Hash(suite, name)} }

const scopeStart = " (in "

// WithScope returns the suite of a test that only its scope, such as its file, distinguishes from another test.
func WithScope(suite, scope string) string {
	if scope == "" {
		return suite
	}
	return suite + scopeStart + scope + ")"
}

// WithoutScope returns the test as it is named in a report that does not distinguish it from another one. ok is false if
// it has no scope.
func (t Test) WithoutScope() (plain Test, ok bool) {
	suite, _, ok := strings.Cut(t.Suite, scopeStart)
	if !ok {
		return t, false
	}
	return New(suite, t.Name), true
}

// Result is one test's result in a report.
type Result struct {
	Status Status
	Time   time.Duration // 0 if it is unknown
	Text   string        // the failure message
}

// In returns the test's result in a report, which may be nil. A test that passed on a rerun within the report has
// passed.
func (t Test) In(r *fsm.TestReport) Result {
	if r == nil {
		return Result{}
	}
	if c := t.find(r.Flaky); c != nil {
		return Result{Passed, c.Time, c.Text}
	}
	if c := t.find(r.Failures); c != nil {
		return Result{Failed, c.Time, c.Text}
	}
	n := len(r.Passes) / hashSize
	i, recorded := searchPasses(r, t.hash)
	slow := t.find(r.Slowest)
	switch {
	case !recorded && r.Failed > len(r.Failures):
		return Result{}
	case slow != nil && t.hasExactName():
		return Result{Status: Passed, Time: slow.Time}
	case recorded && i < len(r.PassTimes):
		return Result{Status: Passed, Time: decodeTime(r.PassTimes[i])}
	case recorded:
		return Result{Status: Passed}
	case r.FromOutput:
		return t.notPrinted(r)
	case n < r.Passed && (i == n || !t.hasExactName()):
		return Result{Status: NotFailed}
	}
	return Result{Status: NotRun}
}

// notPrinted returns the result of a test that a job's output does not name. The job may have stopped before it.
func (t Test) notPrinted(r *fsm.TestReport) Result {
	if _, finished := searchPasses(r, SuiteHash(t.Suite)); finished {
		return Result{Status: NotFailed}
	}
	return Result{}
}

// searchPasses returns the index that a hash has or would have in r.Passes.
func searchPasses(r *fsm.TestReport, hash uint32) (i int, found bool) {
	return sort.Find(len(r.Passes)/hashSize, func(i int) int {
		return cmp.Compare(hash, binary.BigEndian.Uint32(r.Passes[hashSize*i:]))
	})
}

func (t Test) find(list []fsm.TestCase) *fsm.TestCase {
	for i := range list {
		if c := &list[i]; c.Name == t.Name && c.Suite == t.Suite {
			return c
		}
	}
	return nil
}

func (t Test) hasExactName() bool {
	return t.Name != Unnamed &&
		!strings.HasSuffix(t.Name, display.Ellipsis) && !strings.HasSuffix(t.Suite, display.Ellipsis)
}
