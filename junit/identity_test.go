package junit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
	"github.com/codepr/narwhal/joblog/mask"
	"github.com/codepr/narwhal/junit"
)

const (
	failingCase = `<testcase classname="c" name="pays"><failure message="no"/></testcase>`
	passingCase = `<testcase classname="c" name="pays"/>`
	flakyCase   = `<testcase classname="c" name="pays"><flakyFailure/></testcase>`
	otherCase   = `<testcase classname="c" name="ships"/>`
)

func in(attribute, value, content string) string {
	return fmt.Sprintf("<testsuite %s=%q>%s</testsuite>", attribute, value, content)
}

func summarize(reports ...string) *fsm.TestReport {
	r := junit.Reports{Secrets: mask.New([]string{"top-secret"})}
	for _, report := range reports {
		r.Add("a.xml", strings.NewReader("<testsuites>"+report+"</testsuites>"))
	}
	return r.Report()
}

func TestTestsWithTheSameName(t *testing.T) {
	const workspace = "/data/attempts/7.1-1/src/"
	for name, c := range map[string]struct{ report, failure, passedSuite string }{
		"a unique name": {in("file", "a.js", in("hostname", "3f9a", failingCase)), "c: no", ""},
		"browsers": {
			in("hostname", "chromium", failingCase) + in("hostname", "firefox", passingCase), "c: on chromium: no", "",
		},
		"flaky on another host": {
			in("hostname", "top-secret", failingCase) + in("hostname", "b", flakyCase), "c: on ***: no", "",
		},
		"files": {
			in("file", workspace+"a.js", failingCase) + `<testcase classname="c" name="pays" file="top-secret.js"/>`,
			"c (in a.js): no", "c (in ***.js)",
		},
		"outer suites": {
			in("name", "cart", in("name", "card", failingCase)) + in("name", "shop", in("name", "card", passingCase)),
			"c (in cart › card): no", "c (in shop › card)",
		},
	} {
		r := summarize(c.report)
		f := r.Failures[0]
		if f.Suite+": "+f.Text != c.failure || testresult.New(f.Suite, f.Name).In(r).Status != testresult.Failed {
			t.Errorf("%s: failures %+v, flaky tests %+v", name, r.Failures, r.Flaky)
		}
		if c.passedSuite != "" && testresult.New(c.passedSuite, "pays").In(r).Status != testresult.Passed {
			t.Errorf("%s: the test in %q has not passed", name, c.passedSuite)
		}
	}

	long := strings.Repeat("n", 300)
	r := summarize(in("name", long+"1", failingCase) + in("name", long+"2", failingCase))
	if a, b := r.Failures[0].Suite, r.Failures[1].Suite; a == b || len(a) > 256 {
		t.Errorf("long suites are stored as %q and %q", a, b)
	}
}

func TestRerunInAnotherReport(t *testing.T) {
	if r := summarize(failingCase+otherCase, passingCase); len(r.Flaky) != 1 {
		t.Errorf("after a rerun of the failures: flaky tests %+v", r.Flaky)
	}
	if r := summarize(failingCase+otherCase, passingCase+otherCase); len(r.Flaky) != 0 {
		t.Errorf("after another variant of all tests: flaky tests %+v", r.Flaky)
	}
}

// pytest writes a second element if the teardown of a failed test fails too.
func TestFailureAndErrorAreOneTest(t *testing.T) {
	const teardown = `<testcase classname="c" name="pays"><error message="no database"/></testcase>`

	r := summarize(failingCase + teardown)
	if r.Failed != 1 || len(r.Failures) != 1 || r.Failures[0].Text != "no\nno database" {
		t.Errorf("%d failed: %+v", r.Failed, r.Failures)
	}

	if r := summarize(failingCase + otherCase + teardown + teardown); r.Failed != 3 {
		t.Errorf("with separate runs, %d failed", r.Failed)
	}
}

func TestSlowestListsEachTestOnce(t *testing.T) {
	r := summarize(`<testcase name="a" time="1"/><testcase name="a" time="3"/><testcase name="a" time="2"/>`)
	if len(r.Slowest) != 1 || r.Slowest[0].Time != 3*time.Second {
		t.Errorf("%+v", r.Slowest)
	}
}

func TestColorsAreRemovedBeforeMasking(t *testing.T) {
	for _, escape := range []string{"\x1b", "&#x1B;", "&#27;", "#x1B"} { // the last is pytest's
		text := strings.ReplaceAll("^[1;31mgot^[m top-^[38;5;1msecret #1[m", "^", escape)

		r := summarize(`<testcase name="a"><failure message="` + text + `">` + text + `</failure></testcase>`)
		if got := r.Failures[0].Text; got != "got *** #1[m" {
			t.Errorf("with %q: %q", escape, got)
		}
	}
}

// pytest-rerunfailures writes each failed run but the last as a test without a result.
func TestRerunsOfPytest(t *testing.T) {
	pytest := func(content string) string { return in("name", "pytest", content) }

	for name, c := range map[string]struct {
		report                string
		passed, failed, flaky int
	}{
		"the last run passes": {pytest(passingCase + otherCase + passingCase + passingCase), 2, 0, 1},
		"all runs fail":       {pytest(passingCase + passingCase + failingCase), 0, 1, 0},
		"two sessions":        {pytest(passingCase) + pytest(passingCase), 2, 0, 0},
		"another tool":        {in("name", "go", passingCase+passingCase), 2, 0, 0},
	} {
		if r := summarize(c.report); r.Passed != c.passed || r.Failed != c.failed || len(r.Flaky) != c.flaky {
			t.Errorf("%s: %d passed, %d failed, flaky tests %+v", name, r.Passed, r.Failed, r.Flaky)
		}
	}
}

// These tools allow one name for several tests, and report only the last run of each.
func TestSameNameIsAnotherTest(t *testing.T) {
	for _, tool := range []string{"jest tests", "vitest tests", "Mocha Tests", "rspec"} {
		var r junit.Reports
		r.Add("a.xml", strings.NewReader(in("name", tool, in("name", "cart", failingCase+passingCase))))

		if sum := r.Report(); sum.Failed != 1 || sum.Passed != 1 || len(sum.Flaky) != 0 {
			t.Errorf("%s: %+v", tool, sum)
		}
	}
}

func TestMergedReportCountsNothingTwice(t *testing.T) {
	first, second := in("timestamp", "12:00:01", failingCase+otherCase), in("time", "1.5", otherCase+otherCase)

	for _, reports := range [][]string{{first, second, first + second}, {first + second, second, first}} {
		if r := summarize(reports...); r.Passed != 3 || len(r.Failures) != 1 {
			t.Errorf("%q: %d passed, failures %+v", reports, r.Passed, r.Failures)
		}
	}

	if r := summarize(first, in("timestamp", "12:00:09", failingCase+otherCase)); r.Passed != 2 || r.Failed != 2 {
		t.Errorf("with a later run: %d passed, %d failed", r.Passed, r.Failed)
	}
}
