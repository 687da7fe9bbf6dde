package web_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

var (
	causePart = regexp.MustCompile(`(?s)<section class="cause.*?</section>`)
	foldTags  = regexp.MustCompile(`<details class="fold( unended)?"( open)?[^>]*><summary class="chunk"><p id="(L\d+)"`)
)

func TestFirstFailureIsTheFirstError(t *testing.T) {
	w, u := adminOnFollower(t)
	failJob(t, w, job(w.Build("test"), 1), slices.Concat(
		[]string{"00\t$ make", "0\t::group::Fetch"}, numberedOutput(5000), []string{"0\t::endgroup::"}, // to line 5003
		[]string{"0\t::group::Compile"}, numberedOutput(5000), []string{"0\ta.c:1:1: error: " + hostile, "0\tthe next line"},
		numberedOutput(5000), []string{"0\t::endgroup::", "0\t::group::Clean up", "0\tmake: *** [all] Error 1"},
	)...)
	page := u.page("/builds/1")
	wantText(t, "the cause", causePart.FindString(page),
		[]string{"First error", "$ make", `class="first-error"><span class="number">10005<`, "alert(1)", `href="#L10005"`},
		[]string{"<script", "make: ***"})
	wantText(t, "the log", page, []string{`id="failure" href="#L10005"`, `id="L10005"`, `id="L10006"`}, []string{`id="L3"`})
	wantText(t, "the headers", u.page("/jobs/1.1/log/heads"), []string{`data-failure="10005"`}, nil)
	var folds []string
	for _, m := range foldTags.FindAllStringSubmatch(page, -1) {
		folds = append(folds, m[3]+m[1]+m[2])
	}
	if want := []string{"L2", "L5004 open", "L15008 unended open"}; !slices.Equal(folds, want) {
		t.Errorf("groups = %q, want %q", folds, want)
	}
	wantText(t, "lines that load later", u.page("/jobs/1.1/log/lines?from=5003&to=5004"),
		[]string{`<span class="endgroup">`, `<span class="group">Compile</span>`}, nil)
}

func TestCauseShowsEachMessageOnce(t *testing.T) {
	w, u := adminOnFollower(t)
	id := job(w.Build("test"), 1)
	w.Assign(id, "a")
	w.Start(id)
	const message = "total = 90, want 81"
	w.Nodes["a"].Logs.Write(t, id, 1, "::warning::slow", "--- FAIL: TestTotal (0.00s)", "::error file=a_test.go,line=4::"+message)
	report := &fsm.TestReport{Failed: 6, Failures: []fsm.TestCase{{Name: "TestTotal", Text: message}}}
	for i := range 4 {
		report.Failures = append(report.Failures, fsm.TestCase{Name: fmt.Sprint("TestOther", i), Text: hostile})
	}
	w.Finish(id, fsm.Outcome{
		Status: fsm.Failed, Cause: fsm.CauseFailure, Tests: report, Steps: []fsm.StepResult{{Name: "step", Status: fsm.Failed}},
	})
	unfolded, folded, _ := strings.Cut(causePart.FindString(u.page("/builds/1")), "<details")
	test, annotation := strings.Index(unfolded, "TestTotal"), strings.Index(unfolded, "a_test.go:4")
	if strings.Count(unfolded, message) != 1 || test < 0 || annotation < test {
		t.Errorf("want the test with its message, and then the annotation without it:\n%s", unfolded)
	}
	wantText(t, "the unfolded part", unfolded, []string{"3 more failed tests", "alert(1)"}, []string{"TestOther2", "slow", "<script"})
	wantText(t, "the folded part", folded, []string{"First error", "1 warning", "slow"}, []string{" open>"})
}

func TestCauseShowsMarks(t *testing.T) {
	w, u := adminOnFollower(t)
	for i, failures := range [][]fsm.TestCase{nil, {{Name: "TestOld"}}, {{Name: "TestOld"}, {Name: "TestNew"}}} {
		commit := fsm.Commit{Repo: "acme/api", SHA: strings.Repeat(fmt.Sprint(i+1), 40), Ref: "refs/heads/main", Event: fsm.EventPush}
		id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.SHA, Commit: commit}}).Build
		w.Plan(id, "test", "lint")
		w.Assign(job(id, 1), "a")
		o := fsm.Outcome{Status: fsm.Passed, Tests: &fsm.TestReport{Passed: 1, Failed: len(failures), Failures: failures}}
		if len(failures) > 0 {
			o.Status, o.Cause = fsm.Failed, fsm.CauseFailure
		}
		w.Finish(job(id, 1), o)
		failJob(t, w, job(id, 2), "0\toutput")
	}
	tests := strings.Split(causePart.FindString(u.page("/jobs/3.1/log")), "Failed test")
	if len(tests) != 3 {
		t.Fatalf("want two failed tests: %q", tests)
	}
	wantText(t, "the test that failed before", tests[1], []string{"test=TestOld", `class="tag existing"`, `href="/builds/2"`}, nil)
	wantText(t, "the other test", tests[2], []string{"test=TestNew", `class="tag new"`}, nil)
	wantText(t, "a job without tests", causePart.FindString(u.page("/jobs/3.2/log")), []string{`class="tag existing"`}, nil)
}

func TestAnnotationsOfPassedJob(t *testing.T) {
	w, u := adminOnFollower(t)
	commit := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://github.com/acme/api.git", SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush,
	}
	id := job(w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: commit}}).Build, 1)
	w.Plan(id.Build, "lint")
	w.Assign(id, "a")
	w.Start(id)
	w.Nodes["a"].Logs.Write(t, id, 1, "::warning file=src/a.go,line=2,title="+hostile+"::"+hostile,
		"::notice file=../../x,line=1::outside")
	w.Finish(id, fsm.Outcome{Status: fsm.Passed})
	page := u.page("/jobs/1.1/log")
	wantText(t, "the annotations", causePart.FindString(page),
		[]string{`href="https://github.com/acme/api/blob/` + sha + `/src/a.go#L2"`, "<code>../../x:1</code>", "alert(1)"},
		[]string{"<script", "<details", "of-failure"})
	wantText(t, "the log", page, []string{`<span class="annotation warning">Warning: src/a.go:2: `}, []string{"::warning"})
}

func TestCauseCountsAnnotationsThatAreNotListed(t *testing.T) {
	w, u := adminOnFollower(t)
	repeated := slices.Repeat([]string{"0\t::error::the same"}, 1001) // no further error is listed after these
	failJob(t, w, job(w.Build("test"), 1), append(repeated, "0\t::error::another")...)
	wantText(t, "the cause", causePart.FindString(u.page("/builds/1")), []string{"1 more in the log"}, nil)
}
