package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/junit"
)

// report returns a test report with the given passed and failed tests.
func report(passed, failed []string) *fsm.TestReport {
	var r junit.Reports
	for _, name := range passed {
		r.Add("r.xml", strings.NewReader(`<testsuite name="s"><testcase name="`+name+`"/></testsuite>`))
	}
	for _, name := range failed {
		r.Add("r.xml", strings.NewReader(`<testsuite name="s"><testcase name="`+name+`"><failure>boom</failure></testcase></testsuite>`))
	}
	return r.Report()
}

func TestBuildTests(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	first, second := w.Build("unit", "lint"), w.Build("unit")
	w.Assign(job(first, 1), "a")
	w.Finish(job(first, 1), fsm.Outcome{
		Status: fsm.Failed, Cause: fsm.CauseFailure, Tests: report([]string{"three", "four"}, []string{"one", "two"}),
	})
	w.Assign(job(second, 1), "a")
	w.Finish(job(second, 1), fsm.Outcome{
		Status: fsm.Failed, Cause: fsm.CauseFailure, Tests: report([]string{"three", "one"}, []string{"two", "five"}),
	})

	for _, id := range []string{"1", "2"} {
		var got api.BuildTests
		n.Call("GET", "/api/v1/builds/"+id+"/tests", "").Want(200).Decode(&got)
		if len(got.Jobs) != 1 || got.Jobs[0].Name != "unit" || got.Passed+got.Failed != 4 {
			t.Fatalf("build %s: %+v", id, got)
		}
		if f := got.Jobs[0].Flaky; len(f) != 1 || f[0].Name != "one" {
			t.Errorf("build %s: flaky tests %+v, want only the test named one", id, f)
		}
	}
	n.Call("GET", "/api/v1/builds/9/tests", "").WantProblem(404, api.CodeNotFound)
}

// The tests that a report itself lists as flaky are listed even if its attempt is compared with no other.
func TestFlakyTestsOfCanceledAttempt(t *testing.T) {
	w := newWorld(t, nil, "a")
	id := job(w.Build("unit"), 1)
	w.Assign(id, "a")
	w.Finish(id, fsm.Outcome{
		Status: fsm.Canceled, Cause: fsm.CauseCanceled, Tests: &fsm.TestReport{Passed: 1, Flaky: []fsm.TestCase{{Name: "one"}}},
	})
	var got api.BuildTests
	w.Nodes["a"].Call("GET", "/api/v1/builds/1/tests", "").Want(200).Decode(&got)
	if len(got.Jobs) != 1 || len(got.Jobs[0].Flaky) != 1 {
		t.Errorf("got %+v, want one flaky test", got)
	}
}
