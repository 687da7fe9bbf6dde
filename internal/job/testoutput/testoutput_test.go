package testoutput

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

// The files in testdata are the output of Go 1.26, pytest 7.2, Jest 29, Cargo 1.95, Node.js 20, tape, Bats and Perl for
// small projects. Their directories are shortened, and quotes of Jest's own source are removed.
func sample(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

var failedStep = fsm.StepResult{Status: fsm.Failed}

func readStep(output string, step fsm.StepResult) Results {
	return Read(func(yield func(joblog.Line, error) bool) {
		for line := range strings.SplitSeq(output, "\n") {
			yield(joblog.Line{Text: line}, nil)
		}
	}, []fsm.StepResult{step})
}

// Each failure is its suite, its name and a part of its message.
var (
	goFailures = [][3]string{
		{"example.com/shop/cart", "TestRound/half_up", "cart_test.go:7: rounded to 2"},
		{"example.com/shop/cart", "TestTotal", "total is 3,\n    want 4"},
		{"example.com/shop/crash", "TestNil", "panic: no cart"},
	}
	goBuildFailure = [3]string{"example.com/shop/broken", "(suite)", "b_test.go:3:31: undefined: missing"}
	pytestFailures = [][3]string{
		{"tests/test_cart.py", "TestRound::test_half[a - b::c]", "tests/test_cart.py:10"},
		{"tests/test_cart.py", "test_save", "OSError: no database"},
		{"tests/test_cart.py", "test_total", "assert (1 + 2) == 4"},
	}
	jestFailures = [][3]string{
		{"broken.test.js", "(suite)", "Cannot find module"},
		{"cart.test.js", "cart › total › adds prices", "Expected: 4\nReceived: 3"},
	}
)

const (
	goPackages  = "example.com/shop/cart, example.com/shop/tax"
	pytestFiles = "tests/test_cart.py, tests/test_tax.py"
)

var samples = map[string]struct {
	failed   [][3]string
	counts   [3]int // passed, of those named, and skipped
	finished string
}{
	"go":         {goFailures, [3]int{}, goPackages},
	"go-verbose": {goFailures, [3]int{3, 3, 1}, goPackages},
	"go-json":    {append([][3]string{goBuildFailure}, goFailures...), [3]int{3, 3, 1}, goPackages},
	"go-timeout": {[][3]string{{"example.com/shop", "TestHang", "timed out after 200ms"}}, [3]int{}, ""},

	"go-open-line": {[][3]string{{"example.com/shop/cart", "TestTotal", "total is 3"}}, [3]int{}, "example.com/shop/cart"},
	"go-exit":      {[][3]string{{"example.com/shop/db", "TestSave", "no database"}}, [3]int{1, 1, 0}, ""},

	"pytest":              {pytestFailures, [3]int{3, 0, 1}, pytestFiles},
	"pytest-verbose":      {pytestFailures, [3]int{3, 3, 1}, pytestFiles},
	"pytest-no-summary":   {pytestFailures, [3]int{3, 0, 1}, pytestFiles},
	"pytest-quiet":        {pytestFailures, [3]int{3, 0, 1}, ""},
	"pytest-stopped":      {pytestFailures[2:], [3]int{1, 0, 0}, ""},
	"pytest-quiet-passed": {nil, [3]int{1, 0, 0}, ""},
	"pytest-odd-names": {[][3]string{
		{"tests/my cart/test_cart.py", "test_parse[[a] - [b]]", "+ [a] - [b]"},
		{"tests/my cart/test_cart.py", "test_parse[a[]", "+ a["},
		{"tests/my cart/test_cart.py", "test_parse[b]]", "+ b]"},
		{"tests/my cart/test_cart.py", "test_save", "assert (1 + 2) == 4"},
		{"tests/my cart/test_cart.py", "test_save", "OSError: no database"},
	}, [3]int{}, "tests/my cart/test_cart.py"},

	"jest":         {jestFailures, [3]int{3, 0, 1}, "cart.test.js, tax.test.js"},
	"jest-verbose": {jestFailures, [3]int{3, 0, 1}, "cart.test.js, tax.test.js"},

	"cargo": {[][3]string{
		{"shop Doc-tests", "src/lib.rs - total", "right: 5"},
		{"shop src/lib.rs", "tests::rejects", "did not panic"},
		{"shop src/lib.rs", "tests::total", "right: 4"},
	}, [3]int{2, 2, 1}, "shop Doc-tests, shop src/lib.rs, tax tests/tax.rs"},
	"cargo-nocapture": {
		[][3]string{{"shop src/lib.rs", "tests::rejects", "did not panic"}, {"shop src/lib.rs", "tests::total", ""}},
		[3]int{1, 1, 1}, "shop src/lib.rs",
	},
	"cargo-verbose": {[][3]string{{"cart", "total", "right: 4"}}, [3]int{2, 2, 0}, "cart, shop, shop Doc-tests, tax"},
	"cargo-quiet":   {[][3]string{{"", "tests::rejects", "did not"}, {"", "tests::total", "right: 4"}}, [3]int{1, 0, 1}, ""},

	"tap-node": {[][3]string{{"cart", "adds # prices", "error: '3 == 4'"}}, [3]int{2, 2, 2}, ""},
	"tap-tape": {[][3]string{{"total", "should be strictly equal", "expected: 4"}}, [3]int{2, 2, 0}, ""},
	"tap-bats": {[][3]string{{"", "adds prices", "[ 3 = 4 ]"}}, [3]int{2, 2, 1}, ""},
	"tap-perl": {[][3]string{{"", "test 3", "line 1"}, {"cart", "adds prices", "got: '3'"}}, [3]int{1, 1, 0}, ""},
}

// passedOutput matches the output of the samples' passed tests.
var passedOutput = regexp.MustCompile(`\bfine`)

func TestOutputOfRealTools(t *testing.T) {
	for name, want := range samples {
		t.Run(name, func(t *testing.T) {
			got := readStep(sample(t, name), failedStep)

			slices.SortStableFunc(got.Failed, func(a, b fsm.TestCase) int {
				return slices.Compare([]string{a.Suite, a.Name}, []string{b.Suite, b.Name})
			})
			if !slices.EqualFunc(got.Failed, want.failed, func(c fsm.TestCase, w [3]string) bool {
				return c.Suite == w[0] && c.Name == w[1] && strings.Contains(c.Text, w[2]) && !passedOutput.MatchString(c.Text)
			}) {
				t.Errorf("failed: %q\nwant %q", got.Failed, want.failed)
			}

			if counts := [3]int{got.PassCount, len(got.Passed), got.SkipCount}; counts != want.counts {
				t.Errorf("passed, named and skipped: %v, want %v", counts, want.counts)
			}

			slices.Sort(got.Finished)
			if finished := strings.Join(slices.Compact(got.Finished), ", "); finished != want.finished {
				t.Errorf("finished: %q, want %q", finished, want.finished)
			}
		})
	}
}

func TestToolsInOneStep(t *testing.T) {
	for first, a := range samples {
		for second, b := range samples {
			got := readStep(sample(t, first)+sample(t, second), failedStep)
			if want := len(a.failed) + len(b.failed); len(got.Failed) != want {
				t.Errorf("%s, then %s: %d failures, want %d", first, second, len(got.Failed), want)
			}
		}
	}
}

func TestStrayLinesNameNoTest(t *testing.T) {
	for _, output := range []string{
		"--- FAIL: TestTotal (0.00s)",
		"--- FAIL: TestInner (0.00s)\nok  \tshop\t0.1s",
		"=== RUN   TestOuter\n    --- FAIL: TestInner (0.00s)\n--- PASS: TestOuter (0.00s)\nFAIL\tshop\t0.1s",
		"=== RUN   TestA\n=== RUN   TestB\none of them exits\nFAIL\tshop\t0.1s",
		"FAILED a.py::test_total\n1 failed in 0.1s",
		"FAIL a.js\n  ● total",
		"failures:\n    total\ntest result: FAILED.",
		"not ok 1 - disk",
	} {
		if got := readStep(output, failedStep); len(got.Failed) > 0 {
			t.Errorf("%q: %v", output, got.Failed)
		}
	}
}

func TestPytestSessionInCapturedOutput(t *testing.T) {
	const end = "tests/test_cart.py:4: AssertionError\n"
	inner := "--- Captured stdout call ---\n" + sample(t, "pytest")

	got := readStep(strings.Replace(sample(t, "pytest-stopped"), end, end+inner, 1), failedStep)
	if len(got.Failed) != 1 || got.PassCount != 1 {
		t.Errorf("%+v", got)
	}
}

// The option -r selects the kinds of results that the summary lists.
func TestPytestWithPartialSummary(t *testing.T) {
	const (
		summary  = "=========================== short test summary info"
		coverage = "=== tests coverage ===\n___ coverage: platform linux, python 3.13.0-final-0 ___\n"
	)
	output := strings.Replace(sample(t, "pytest"), summary, coverage+summary, 1)

	for _, omitted := range []string{"FAILED ", "ERROR "} {
		got := readStep(strings.ReplaceAll(output, "\n"+omitted, "\n"), failedStep)
		if len(got.Failed) != len(pytestFailures) {
			t.Errorf("without %s: %q", omitted, got.Failed)
		}
	}
}

func TestFailuresInPassedStep(t *testing.T) {
	output := sample(t, "pytest")

	if got := readStep(output, fsm.StepResult{Status: fsm.Passed}); len(got.Failed)+len(got.Flaky)+got.PassCount > 0 {
		t.Errorf("with one try: %+v", got)
	}
	if got := readStep(output, fsm.StepResult{Status: fsm.Passed, Tries: 2}); len(got.Failed) > 0 || len(got.Flaky) != 3 {
		t.Errorf("with two tries: %+v", got)
	}
}

func TestLongMessageKeepsBothEnds(t *testing.T) {
	var m message
	for i := range 1000 {
		m.add(fmt.Sprint("    line ", i))
	}

	got := m.String()
	if !strings.HasPrefix(got, "line 0\n") || !strings.HasSuffix(got, "\nline 999") || len(got) > fsm.MaxFailureText {
		t.Error(got)
	}
}

// FuzzRead checks that no output of a job can crash its node.
func FuzzRead(f *testing.F) {
	for name := range samples {
		f.Add(sample(f, name))
	}
	f.Fuzz(func(_ *testing.T, output string) { readStep(output, failedStep) })
}
