package api

import (
	"context"
	"net/http"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history/testhistory"
)

// BuildTests holds the test results of the jobs of a build.
type BuildTests struct {
	Build   fsm.BuildID `json:"build"`
	Passed  int         `json:"passed"`
	Failed  int         `json:"failed"`
	Skipped int         `json:"skipped"`
	Jobs    []JobTests  `json:"jobs"`

	Marks FailureMarks `json:"marks,omitempty" doc:"Whether each failure is new, also in jobs without reports. A failure has no mark if that is unknown"`
}

// JobTests holds the test results of the latest attempt of a job that has reports.
type JobTests struct {
	Job     fsm.JobID      `json:"job"`
	Name    string         `json:"name"`
	Attempt int            `json:"attempt"`
	Report  fsm.TestReport `json:"report"`
	Flaky   []fsm.TestCase `json:"flaky,omitempty" doc:"Tests that failed in one run of this job and passed in another at the same commit and ref. A fork's build has only those of its own report"`
}

func registerTests(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "build-tests", Method: http.MethodGet, Path: prefix + "/builds/{id}/tests", Tags: []string{"builds"},
		Summary:     "Get the JUnit test results of a build",
		Middlewares: reg.withETag(fromStateAndNode), // the marks are missing while a segment is unavailable
	}, buildTests)
	registerTestHistory(reg)
}

func buildTests(ctx context.Context, in *buildInput) (*struct{ Body BuildTests }, error) {
	state := stateOf(ctx)
	b, ok := state.Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}
	out := BuildTests{Build: b.ID, Jobs: []JobTests{}, Marks: failureMarksOf(ctx, b.ID)}
	runs := sync.OnceValue(func() *testhistory.Window { return testHistoryOf(ctx).ReadCommit(b) })
	for j := range state.Jobs(b.ID) {
		n, report := newestReport(j)
		if report == nil {
			continue
		}
		t := JobTests{Job: j.ID, Name: j.Name, Attempt: n, Report: *report}
		t.Flaky = runs().FlakyIn(j, report)
		out.Passed, out.Failed, out.Skipped = out.Passed+report.Passed, out.Failed+report.Failed, out.Skipped+report.Skipped
		out.Jobs = append(out.Jobs, t)
	}
	return &struct{ Body BuildTests }{out}, nil
}

func newestReport(j *fsm.Job) (n int, report *fsm.TestReport) {
	for i := range j.Attempts {
		if a := &j.Attempts[i]; a.Tests != nil {
			n, report = a.N, a.Tests
		}
	}
	return n, report
}
