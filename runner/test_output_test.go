package runner

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
	"github.com/codepr/narwhal/pipeline"
)

// printedFailure returns a task whose log has a failure of go test. Colors have hidden a secret from the log's mask.
func (fx *archiveFixture) printedFailure() (executor.Task, fsm.Outcome) {
	task := fx.task(pipeline.Job{Secrets: []string{"KEY"}}, nil)
	task.Work.DetectReports = true
	task.Secrets = map[string]string{"KEY": "swordfish"}

	const stamp = "2026-03-01T00:00:00.000Z\t"
	fx.write(filepath.Join(task.Dir, logFile), stamp+strings.Join([]string{
		"+0\t--- FAIL: ", "1\tanother step", "0\tTestLogin/sword\x1b[1mfish (0.00s)", "0\t    got sword\x1b[1mfish",
		"0\tFAIL", "0\tFAIL\tshop\t0.1s", "0\tFAIL\tbroken [build failed]\n",
	}, "\n"+stamp))

	return task, fsm.Outcome{Status: fsm.Failed, Steps: []fsm.StepResult{{Status: fsm.Failed}, {Status: fsm.Passed}}}
}

func TestPrintedTests(t *testing.T) {
	fx := newArchiveFixture(t)
	task, failed := fx.printedFailure()

	report := fx.mustCollect(task, failed).Tests
	for test, want := range map[testresult.Test]testresult.Result{
		testresult.New("shop", "TestLogin/***"): {Status: testresult.Failed, Text: "got ***"},
		testresult.New("shop", "TestOther"):     {Status: testresult.NotFailed},
		testresult.New("broken", "TestOther"):   {Status: testresult.Unknown},
	} {
		if got := test.In(report); got != want {
			t.Errorf("%s %s: %+v, want %+v", test.Suite, test.Name, got, want)
		}
	}

	task.Secrets = nil
	if report := fx.mustCollect(task, failed).Tests; report.Failed != 1 || strings.Contains(fmt.Sprint(report), "sword") {
		t.Errorf("with unknown secrets: %+v", report)
	}

	task.Work.DetectReports = false
	if report := fx.mustCollect(task, failed).Tests; report != nil {
		t.Errorf("without detection: %+v", report)
	}
}

func TestReportOrPrintedTests(t *testing.T) {
	for name, c := range map[string]struct {
		child      string
		declared   *pipeline.Artifacts
		fromOutput bool
	}{
		"report with a failure":  {child: "<failure/>"},
		"report of another tool": {fromOutput: true},
		"declared report":        {declared: &pipeline.Artifacts{JUnit: []string{"a.xml"}}},
	} {
		fx := newArchiveFixture(t)
		task, failed := fx.printedFailure()
		task.Work.Spec.Artifacts = c.declared
		fx.writeOutput(task, executor.JUnitFile, map[string]string{
			"a.xml": `<testsuite><testcase name="a">` + c.child + `</testcase></testsuite>`,
		})

		if report := fx.mustCollect(task, failed).Tests; report.FromOutput != c.fromOutput {
			t.Errorf("%s: %+v", name, report)
		}
	}
}
