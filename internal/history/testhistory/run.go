package testhistory

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// subject is something that fails or passes in a job: a test or, if the job names no failed test, a step.
type subject struct {
	job  string // see GroupName
	test testresult.Test
	step string // empty for a test, and for a job that failed outside its steps
}

func (s subject) isTest() bool { return s.test.Name != "" }

// Run is an attempt that has ended and was not canceled.
type Run struct {
	Build   *fsm.Build
	Job     *fsm.Job
	Attempt *fsm.Attempt
}

// Result is the result of a test in a run.
type Result struct {
	Run
	testresult.Result
	Group string // the job's name without its shard
	Flaky bool   // the test both failed and passed at this commit
}

// jobGroup is a job of a build, or all shards of one, because tests move between shards. Each job of a matrix has its
// own group: a test may pass on one platform and fail on another.
type jobGroup struct {
	build *build
	name  string
	jobs  []*fsm.Job
	runs  []Run // those that took place in this build; a job's latest attempt comes first

	usesReports bool // see markReportUsers
}

// GroupName returns "test" for the job "test (2/4)", and "test (1.26)" for "test (1.26, 2/4)".
func GroupName(j *fsm.Job) string {
	if j.Spec == nil || j.Spec.Shard.Total == 0 {
		return j.Name
	}
	shard := fmt.Sprintf("%d/%d)", j.Spec.Shard.Index, j.Spec.Shard.Total)
	if name, ok := strings.CutSuffix(j.Name, ", "+shard); ok {
		return name + ")"
	}
	return strings.TrimSuffix(j.Name, " ("+shard)
}

func (g *jobGroup) add(j *fsm.Job) {
	g.jobs = append(g.jobs, j)
	if j.TakenFrom != nil || j.ReusedFrom != nil { // it counts in the build that ran it
		return
	}
	for i := range slices.Backward(j.Attempts) {
		if a := &j.Attempts[i]; hasResult(a) {
			g.runs = append(g.runs, Run{g.build.Build, j, a})
		}
	}
}

// hasResult is false if an attempt was canceled, or its node ran out of memory. Its tests may have failed because they
// were stopped.
func hasResult(a *fsm.Attempt) bool {
	return a.Status.Terminal() && a.Status != fsm.Canceled && !a.MemoryShortage
}

// lastRun returns the last attempt of one of the group's jobs, also if another build ran it.
func (g *jobGroup) lastRun(j *fsm.Job) (Run, bool) {
	if len(j.Attempts) == 0 {
		return Run{}, false
	}
	a := &j.Attempts[len(j.Attempts)-1]
	return Run{g.build.Build, j, a}, hasResult(a)
}

// failures returns what has failed in a run.
func (g *jobGroup) failures(r Run) (failed []subject) {
	if step, ok := failedStep(r.Attempt); ok {
		return []subject{{job: g.name, step: step}}
	}
	if report := r.Attempt.Tests; report != nil {
		for _, c := range report.Failures {
			if s := g.subjectOf(c); !slices.Contains(failed, s) {
				failed = append(failed, s)
			}
		}
	}
	return failed
}

func (g *jobGroup) subjectOf(c fsm.TestCase) subject {
	return subject{job: g.name, test: testresult.New(c.Suite, c.Name)}
}

// failedStep returns the step at which an attempt failed. ok is false unless it has failed and names no failed test.
// An error, such as a lost node, says nothing about the commit.
func failedStep(a *fsm.Attempt) (name string, ok bool) {
	if a.Status != fsm.Failed || a.Tests != nil && len(a.Tests.Failures) > 0 {
		return "", false
	}
	if i, found := FirstFailedStep(a); found {
		name = a.Steps[i].Name
	}
	return name, true
}

// FirstFailedStep returns the index of the step that made an attempt fail. Of parallel steps, that is the one that
// ended first, as in the attempt's reason. A failure's mark and its excerpt of the log are both of this step.
func FirstFailedStep(a *fsm.Attempt) (first int, ok bool) {
	for i, s := range a.Steps {
		if s.Status != fsm.Failed && s.Status != fsm.Errored || s.Allowed {
			continue
		}
		if !ok || !s.EndedAt.IsZero() && s.EndedAt.Before(a.Steps[first].EndedAt) {
			first, ok = i, true
		}
	}
	return first, ok
}

// resultOf returns the result of s in an attempt.
func (g *jobGroup) resultOf(s subject, a *fsm.Attempt) testresult.Result {
	if s.isTest() {
		result := s.test.In(a.Tests)
		if result.Status == testresult.Unknown && g.passedWithoutReport(a) {
			result.Status = testresult.NotFailed
		}
		return result
	}

	stepPassed := func(step fsm.StepResult) bool { return step.Name == s.step && step.Status == fsm.Passed }
	switch step, failed := failedStep(a); {
	case failed && step == s.step:
		return testresult.Result{Status: testresult.Failed}
	case s.step == "" && a.Status == fsm.Passed, slices.ContainsFunc(a.Steps, stepPassed):
		return testresult.Result{Status: testresult.Passed}
	case a.Status == fsm.Passed:
		return testresult.Result{Status: testresult.NotRun}
	}
	return testresult.Result{}
}

// ran reports whether a status shows that the test ran.
func ran(s testresult.Status) bool { return s == testresult.Passed || s == testresult.Failed }

// recordedAs returns the name that t has in the group's reports. It has no scope in those of older releases, and in those
// from before a second test got its name.
func (g *jobGroup) recordedAs(t testresult.Test) testresult.Test {
	hasRun := func(t testresult.Test) bool {
		return slices.ContainsFunc(g.runs, func(r Run) bool { return ran(t.In(r.Attempt.Tests).Status) })
	}
	if plain, ok := t.WithoutScope(); ok && !hasRun(t) && hasRun(plain) {
		return plain
	}
	return t
}

// result returns the result of s in the group's build. That is the latest run of s, or a failure if it ran in several
// shards and failed in one.
func (g *jobGroup) result(s subject) (found Result) {
	s.test = g.recordedAs(s.test)

	var decided *fsm.Job
	for _, r := range g.runs {
		if r.Job == decided {
			continue
		}
		if result := g.resultOf(s, r.Attempt); ran(result.Status) {
			decided, found = r.Job, Result{Run: r, Result: result, Group: g.name}
		}
		if found.Status == testresult.Failed {
			break
		}
	}
	if decided == nil {
		return g.resultWithoutRun(s)
	}
	return found
}

// resultWithoutRun returns the result of s if no run of this build records one: NotFailed or NotRun if every job of the
// group rules out a failure, and otherwise Unknown. If a job of the group did not pass, that is the result's job.
func (g *jobGroup) resultWithoutRun(s subject) Result {
	found := Result{Group: g.name, Result: testresult.Result{Status: testresult.NotRun}}
	for _, j := range g.jobs {
		r, ok := g.lastRun(j)
		if !ok {
			return Result{}
		}
		switch status := g.resultOf(s, r.Attempt).Status; {
		case status == testresult.Unknown, status == testresult.Failed, ran(status) && j.TakenFrom != nil:
			return Result{}
		case status != testresult.NotRun:
			found.Status = testresult.NotFailed
		}
		if j.TakenFrom == nil && (found.Job == nil || r.Attempt.Status != fsm.Passed) {
			found.Run = r
		}
	}
	if found.Job == nil {
		return Result{}
	}
	return found
}
