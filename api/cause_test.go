package api_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// causeAfter ends a job on node a, and gets its cause from node b. Each record is a step index, a tab and text.
func causeAfter(t *testing.T, w *apitest.World, o fsm.Outcome, records ...string) api.JobCause {
	t.Helper()
	commit := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://github.com/acme/api.git", SHA: apitest.SHA, Ref: "refs/heads/main", Event: fsm.EventPush,
	}
	id := job(w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint(w.Index), Commit: commit}}).Build, 1)
	w.Plan(id.Build, "test")
	return causeOfJob(t, w, id, o, records...)
}

// causeOfJob is causeAfter for a job that is queued.
func causeOfJob(t *testing.T, w *apitest.World, id fsm.JobID, o fsm.Outcome, records ...string) (c api.JobCause) {
	t.Helper()
	w.Assign(id, "a")
	w.Start(id)
	var log strings.Builder
	for _, record := range records {
		log.WriteString("2026-11-24T09:00:00.000Z\t" + record + "\n")
	}
	if err := os.WriteFile(w.Nodes["a"].Logs.Path(id, 1), []byte(log.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	o.LogBytes = int64(log.Len())
	w.Finish(id, o)
	w.Nodes["b"].Call("GET", fmt.Sprintf("/api/v1/jobs/%s/cause", id), "").Want(200).Decode(&c)
	return c
}

func failedStep(cause fsm.Cause, failures ...fsm.TestCase) fsm.Outcome {
	o := fsm.Outcome{Status: fsm.Failed, Cause: cause, Steps: []fsm.StepResult{{Name: "step", Status: fsm.Failed, Cause: cause}}}
	if len(failures) > 0 {
		o.Tests = &fsm.TestReport{Failed: len(failures) + 2, Failures: failures}
	}
	return o
}

func lineNumbers(lines []api.ExcerptLine) (numbers []int) {
	for _, l := range lines {
		numbers = append(numbers, l.N)
	}
	return numbers
}

func TestExcerptOmitsGroupEnds(t *testing.T) {
	c := causeAfter(t, newWorld(t, nil, "a", "b"), failedStep(fsm.CauseFailure), "0\t::group::Fetch", "0\t::endgroup::", "0\tstopped")
	if got := lineNumbers(c.Excerpt.Output); !slices.Equal(got, []int{1, 3}) {
		t.Errorf("the excerpt has the lines %v, want 1 and 3", got)
	}
}

func TestCauseExcerpt(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	records := slices.Concat([]string{
		"00\t$ lint || true", "0\told.c:1:1: error: in a command that succeeded", "00\t$ make", "0\tcc a.c",
		"1\tother.c:1:1: error: in another step", "+0\t\x1b[31ma.c:3:1: ", "0\terror: <no type>\x1b[0m",
	}, slices.Repeat([]string{"0\t" + strings.Repeat("x", 5000)}, 30), []string{"-1\tcleaning up"})

	e := causeAfter(t, w, failedStep(fsm.CauseFailure), records...).Excerpt
	got := lineNumbers(slices.Concat(e.Command, e.Output))
	if !e.IsFirstError || e.Line != 6 || e.Duplicate || len(got) != 15 || !slices.Equal(got[:4], []int{3, 4, 6, 7}) {
		t.Fatalf("error in line %d, lines %v", e.Line, got)
	}
	want := api.ExcerptLine{N: 6, Text: "a.c:3:1: error: <no type>", HTML: `<span class="term-fg31">a.c:3:1: error: &lt;no type&gt;</span>`}
	if e.Output[1] != want || len(e.Output[2].Text) > 1100 {
		t.Errorf("error line = %+v; the next one has %d bytes", e.Output[1], len(e.Output[2].Text))
	}

	e = causeAfter(t, w, failedStep(fsm.CauseTimeout), records...).Excerpt
	if e.IsFirstError || e.Line != 36 || len(e.Output) != 20 || e.Output[19].N != 36 {
		t.Errorf("after a timeout: line %d, lines %v", e.Line, lineNumbers(e.Output))
	}
	e = causeAfter(t, w, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseImagePull}, "-1\tpulling", "-1\tno such image").Excerpt
	if e.IsFirstError || !slices.Equal(lineNumbers(e.Output), []int{1, 2}) {
		t.Errorf("without a failed step: %+v", e)
	}
}

func TestCauseMarksDuplicates(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	c := causeAfter(t, w, failedStep(fsm.CauseFailure, fsm.TestCase{Name: "TestTotal", Text: "a_test.go:4: total = 90, want 81\n"}),
		"0\t--- FAIL: TestTotal (0.00s)", "0\t::error file=a_test.go,line=4::total = 90, want 81", "0\t::error::coverage is too low",
		"0\t::error::total = 90, want 81") // adds nothing to the test
	if len(c.Annotations) != 2 || len(c.Tests) != 1 || c.MoreTests != 2 || !c.Annotations[0].Duplicate || c.Annotations[1].Duplicate || !c.Excerpt.Duplicate {
		t.Errorf("with a test report: %+v, %+v", c, c.Excerpt)
	}
	for line, want := range map[string]bool{"::error file=a.go::unused": true, "::error::see above": false} {
		if e := causeAfter(t, w, failedStep(fsm.CauseFailure), "0\t"+line, "0\tdone").Excerpt; e.Duplicate != want || e.Line != 1 {
			t.Errorf("%s: %+v", line, e)
		}
	}
}

// TestNG and tools that merge reports write each result into several files.
func TestCauseListsARepeatedFailureOnce(t *testing.T) {
	failure := fsm.TestCase{Name: "pays", Text: "no card"}
	o := failedStep(fsm.CauseFailure, failure, fsm.TestCase{Name: "pays", Text: "no cash"}, failure)

	if c := causeAfter(t, newWorld(t, nil, "a", "b"), o); len(c.Tests) != 2 || c.MoreTests != 2 {
		t.Errorf("%+v, and %d more", c.Tests, c.MoreTests)
	}
}

func TestCauseOfPassedJob(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	c := causeAfter(t, w, fsm.Outcome{Status: fsm.Passed}, "0\terror: harmless", "0\t::warning file=a.go,line=2::unused")
	want := []api.Annotation{{
		Level: "warning", Message: "unused", File: "a.go", Line: 2, LogLine: 2,
		URL: "https://github.com/acme/api/blob/" + apitest.SHA + "/a.go#L2",
	}}
	if c.Failed || c.Excerpt != nil || !slices.Equal(c.Annotations, want) {
		t.Errorf("cause = %+v", c)
	}
	if raw := w.Nodes["b"].Call("GET", "/api/v1/jobs/1.1/logs", "").Body; raw != "error: harmless\n::warning file=a.go,line=2::unused\n" {
		t.Errorf("raw log = %q", raw)
	}
	w.Nodes["b"].Call("GET", "/api/v1/jobs/1.1/cause?attempt=2", "").WantProblem(404, api.CodeNotFound)
	w.Nodes["b"].Call("GET", "/api/v1/jobs/1.9/cause", "").WantProblem(404, api.CodeNotFound)
	w.Nodes["b"].Call("GET", "/api/v1/jobs/x/cause", "").WantProblem(422, api.CodeInvalid)
}

func TestCauseWithoutLog(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	causeAfter(t, w, failedStep(fsm.CauseFailure, fsm.TestCase{Name: "TestTotal"}), "0\toutput")
	w.Nodes["a"].Down = true
	w.Elect("b")
	var c api.JobCause
	w.Nodes["c"].Call("GET", "/api/v1/jobs/1.1/cause", "").Want(200).Decode(&c)
	if len(c.Tests) != 1 || c.LogError == "" || c.Excerpt != nil {
		t.Errorf("cause = %+v", c)
	}
}

// The job's reason names the step that failed first in time, and the cause must show the same step.
func TestCauseOfParallelSteps(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	start := time.Date(2026, 11, 24, 9, 0, 0, 0, time.UTC)
	o := fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Steps: []fsm.StepResult{
		{Name: "slow", Status: fsm.Failed, EndedAt: start.Add(time.Minute)},
		{Name: "fast", Status: fsm.Failed, EndedAt: start.Add(time.Second)},
		{Name: "optional", Status: fsm.Failed, EndedAt: start, Allowed: true},
	}}
	e := causeAfter(t, w, o, "2\tc.c:1:1: error: allowed", "1\tb.c:1:1: error: early", "0\ta.c:1:1: error: late").Excerpt
	if e.Line != 2 {
		t.Errorf("excerpt = %+v, want line 2", e)
	}
}

func TestAllowedFailureDoesNotHideTheCause(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	o := fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Steps: []fsm.StepResult{
		{Name: "lint", Status: fsm.Failed, Allowed: true}, {Name: "test", Status: fsm.Failed},
	}}
	c := causeAfter(t, w, o, "0\t::error file=a.go::allowed", "1\t::warning::slow", "1\t::error file=b.go::first",
		"0\t::error file=c.go::allowed, in parallel", "1\t::error file=d.go::second")
	var lines []int
	for _, a := range c.Annotations {
		lines = append(lines, a.LogLine)
	}
	if want := []int{3, 5, 1, 4, 2}; !slices.Equal(lines, want) {
		t.Errorf("annotations are of the lines %v, want %v", lines, want)
	}

	o.Tests = &fsm.TestReport{Failed: 1, Failures: []fsm.TestCase{{Name: "TestStyle", Text: "the line is too long"}}}
	if e := causeAfter(t, w, o, "1\t--- FAIL: TestTotal (0.00s)", "1\t    a_test.go:4: got 90").Excerpt; e.Duplicate {
		t.Errorf("a test that is in no report counts as shown: %+v", e)
	}
	if e := causeAfter(t, w, o, "1\t  ● style › length", "1\t", "1\t    the line is too long").Excerpt; !e.Duplicate {
		t.Errorf("a test whose message is in the report does not count as shown: %+v", e)
	}
}

// A result that is too large to store loses steps that passed.
func TestCauseWithOmittedSteps(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := w.Build()
	w.Assign(job(id, 0), "a")
	w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{
		Name: "test", Image: "alpine", Resources: pipeline.Resources{CPU: 100, Memory: 1 << 20},
		Steps: []pipeline.Step{{Name: "lint"}, {Name: "step"}},
	}}}})
	e := causeOfJob(t, w, job(id, 1), failedStep(fsm.CauseFailure), "0\ta.c:1:1: error: ignored", "1\tb.c:1:1: error: real").Excerpt
	if e.Line != 2 || e.Step != "step" {
		t.Errorf("excerpt = %+v, want line 2 of the second step", e)
	}
}

func TestCauseHasTheLinesThatThePassedLogLacks(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	cleanUp := slices.Repeat([]string{"0\tremoving a file"}, 30)
	failed := slices.Concat([]string{"0\tready in 2.5s", "0\tthe schema has drifted", "1\tanother step"}, cleanUp)
	passed := causeAfter(t, w, fsm.Outcome{Status: fsm.Passed}, "0\tready in 1.1s", cleanUp[0]).Job

	for range 2 { // an earlier failure hides nothing
		e := causeAfter(t, w, failedStep(fsm.CauseFailure), failed...).Excerpt
		if e.ComparedWith == nil || *e.ComparedWith != passed || e.Line != 2 || !slices.Equal(lineNumbers(e.Output), []int{2}) {
			t.Errorf("excerpt = %+v, want line 2", e)
		}
	}

	for name, c := range map[string]api.JobCause{
		"a timeout":     causeAfter(t, w, failedStep(fsm.CauseTimeout), failed...),
		"no new line":   causeAfter(t, w, failedStep(fsm.CauseFailure), cleanUp...),
		"a known error": causeAfter(t, w, failedStep(fsm.CauseFailure), "0\ta.c:1:1: error: no type"),
	} {
		if c.Excerpt.ComparedWith != nil || len(c.Excerpt.Output) == 0 {
			t.Errorf("%s: %+v", name, c.Excerpt)
		}
	}
}
