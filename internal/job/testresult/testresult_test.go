package testresult

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// withPasses returns r after the tests named 0 to n-1 have passed, each in one second.
func withPasses(r fsm.TestReport, n int) *fsm.TestReport {
	passes := make(map[uint32]time.Duration)
	for i := range n {
		passes[Hash("s", fmt.Sprint(i))] = time.Second
	}
	r.Passed += n
	SetPasses(&r, passes)
	return &r
}

func TestStoredEncoding(t *testing.T) {
	r := withPasses(fsm.TestReport{}, 1)
	if got := fmt.Sprintf("%x %x", r.Passes, r.PassTimes); got != "fb2d8077 65" {
		t.Errorf("the pass is stored as %s", got)
	}
}

func TestDurationsKeepTheirPrecision(t *testing.T) {
	for d := time.Millisecond; d < 12*time.Hour; d += d / 100 {
		if got := decodeTime(encodeTime(d)); math.Abs(got.Seconds()/d.Seconds()-1) > 0.036 {
			t.Fatalf("%v is read as %v", d, got)
		}
	}
	if short, long := decodeTime(encodeTime(time.Microsecond)), encodeTime(1000*time.Hour); short != 0 || long != 255 {
		t.Errorf("outside the range: %v and code %d", short, long)
	}
}

func TestHashesTakePriorityOverDurations(t *testing.T) {
	for free, want := range map[int][2]int{500: {100, 100}, 499: {100, 0}, 399: {99, 0}, -10: {0, 0}} {
		r := withPasses(fsm.TestReport{Broken: []string{strings.Repeat("x", fsm.MaxReport-free)}}, 100)
		if got := [2]int{len(r.Passes) / hashSize, len(r.PassTimes)}; got != want {
			t.Errorf("with %d free bytes: %d hashes and durations, want %d", free, got, want)
		}
	}
}

func TestIn(t *testing.T) {
	zero := []fsm.TestCase{{Suite: "s", Name: "0", Time: 3 * time.Second}}
	released := withPasses(fsm.TestReport{}, 1)
	released.PassTimes = nil
	for name, c := range map[string]struct {
		report *fsm.TestReport
		want   Result
	}{
		"no report":         {nil, Result{}},
		"passed":            {withPasses(fsm.TestReport{}, 50), Result{Status: Passed, Time: 1024 * time.Millisecond}},
		"without durations": {released, Result{Status: Passed}},
		"slow":              {withPasses(fsm.TestReport{Slowest: zero}, 50), Result{Status: Passed, Time: 3 * time.Second}},
		"failed":            {&fsm.TestReport{Failed: 1, Failures: zero, Slowest: zero}, Result{Failed, 3 * time.Second, ""}},
		"passed on a rerun": {&fsm.TestReport{Failed: 1, Failures: zero, Flaky: zero}, Result{Passed, 3 * time.Second, ""}},
		"unlisted failure":  {&fsm.TestReport{Failed: 1, Slowest: zero}, Result{}},
		"only counts":       {&fsm.TestReport{Passed: 9}, Result{Status: NotFailed}},
		"skipped":           {&fsm.TestReport{Skipped: 1}, Result{Status: NotRun}},
	} {
		if got := New("s", "0").In(c.report); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestPassWithoutRoomIsNotReportedAsNotRun(t *testing.T) {
	const n = 2 * fsm.MaxPasses
	r, counts := withPasses(fsm.TestReport{}, n), make(map[Status]int)
	for i := range n {
		counts[New("s", fmt.Sprint(i)).In(r).Status]++
	}
	if counts[Passed] != fsm.MaxPasses || counts[NotFailed] != n-fsm.MaxPasses {
		t.Errorf("got %v", counts)
	}
}
