package runner

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/coverage"
	"github.com/codepr/narwhal/internal/job/testresult"
	"github.com/codepr/narwhal/pipeline"
)

func TestCoverageSummary(t *testing.T) {
	fx := newArchiveFixture(t)
	task := fx.task(pipeline.Job{Artifacts: &pipeline.Artifacts{Coverage: []string{"*.info"}}}, nil)
	if o := fx.mustCollect(task, passedOutcome); o.Coverage != nil || len(o.Warnings) > 0 {
		t.Errorf("without reports: %+v", o)
	}
	reports := map[string]string{
		"a.info": "SF:a.js\nDA:1,1\nDA:2,0\nDA:3,0\nend_of_record\n", "b.info": "SF:a.js\nDA:1,1\nDA:2,1\nDA:3,0\nend_of_record\n",
	}
	fx.writeOutput(task, coverage.ArchiveFile, reports)
	if o := fx.mustCollect(task, passedOutcome); o.Coverage == nil || o.Coverage.Covered != 2 || o.Coverage.Total != 3 {
		t.Errorf("with two reports: %+v", o.Coverage)
	}
	reports["c.info"] = "SF:a.js\nDA:"
	fx.writeOutput(task, coverage.ArchiveFile, reports)
	o := fx.mustCollect(task, passedOutcome)
	if o.Status != fsm.Passed || o.Coverage == nil || !o.Coverage.Incomplete || len(o.Warnings) != 1 ||
		!strings.Contains(o.Warnings[0].Message, "c.info: line 2") {
		t.Errorf("with a damaged report: %+v", o)
	}
}

// Jest gives the cases of test.each one name, unless its title has a placeholder.
func TestSameNameIsNoRerunIfTheJobFails(t *testing.T) {
	const (
		twice = `<testcase name="adds"><failure/></testcase><testcase name="adds"/>`
		other = `<testcase name="pays"><failure/></testcase>`
	)
	failed := fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure}
	failedAt := func(offset time.Duration) fsm.Outcome {
		o := failed
		o.Steps = []fsm.StepResult{{Status: fsm.Failed, StartedAt: time.Now().Add(offset)}}
		return o
	}

	for name, c := range map[string]struct {
		outcome fsm.Outcome
		cases   string
		want    testresult.Status
	}{
		"the job passes":      {passedOutcome, twice, testresult.Passed},
		"another test fails":  {failed, twice + other, testresult.Passed},
		"no other test fails": {failed, twice, testresult.Failed},
		"the tests' step":     {failedAt(-time.Hour), twice, testresult.Failed},
		"a later step":        {failedAt(time.Hour), twice, testresult.Passed},
		"an explicit rerun":   {failed, `<testcase name="adds"><flakyFailure/></testcase>`, testresult.Passed},
	} {
		fx := newArchiveFixture(t)
		task := fx.task(pipeline.Job{Artifacts: &pipeline.Artifacts{JUnit: []string{"a.xml"}}}, nil)
		fx.writeOutput(task, executor.JUnitFile, map[string]string{"a.xml": "<testsuite>" + c.cases + "</testsuite>"})

		report := fx.mustCollect(task, c.outcome).Tests
		if got := testresult.New("", "adds").In(report).Status; got != c.want {
			t.Errorf("%s: the test has %s, want %s", name, got, c.want)
		}
	}
}
