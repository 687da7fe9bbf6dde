package api

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history/testhistory"
)

// FailureMark says whether a failed test, or a failed job that names no failed test, has failed before.
type FailureMark struct {
	Job    fsm.JobID   `json:"job"`
	Suite  string      `json:"suite,omitempty"`
	Name   string      `json:"name,omitempty" doc:"The test; absent if the mark is of the job"`
	Kind   string      `json:"kind" enum:"new,existing,flaky" doc:"existing: it also failed in the latest earlier build of the default branch"`
	Label  string      `json:"label" doc:"The kind, for display" example:"also fails on main"`
	Detail string      `json:"detail" doc:"The evidence, for display" example:"since build 41"`
	Build  fsm.BuildID `json:"build" doc:"The build that detail names"`
}

// FailureMarks holds the marks of a build's failures.
type FailureMarks []FailureMark

// Of returns the mark of a job's test, or the mark of the job if suite and name are empty. It returns nil if nothing is
// known about the failure.
func (marks FailureMarks) Of(job fsm.JobID, suite, name string) *FailureMark {
	for i := range marks {
		if m := &marks[i]; m.Job == job && m.Suite == suite && m.Name == name {
			return m
		}
	}
	return nil
}

// marksTimeout limits the wait for a missing segment of the history.
const marksTimeout = 2 * time.Second

// failureMarksOf returns the marks of the failures in the last attempts of a build's jobs. The build must be in the
// request's state. If earlier builds cannot be read, there are no marks, and the request does not fail.
func failureMarksOf(ctx context.Context, id fsm.BuildID) (marks FailureMarks) {
	state := stateOf(ctx)
	b, ok := state.Build(id)
	if !ok || !callerOf(ctx).CanSee(b.Commit.Repo) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, marksTimeout)
	defer cancel()
	reader := testhistory.Reader{State: state, View: historyStore(ctx).View(ctx, state)}
	for _, m := range reader.Marks(b) {
		marks = append(marks, FailureMark(m))
	}
	return marks
}

func testHistoryOf(ctx context.Context) testhistory.Reader {
	return testhistory.Reader{State: stateOf(ctx), View: historyOf(ctx)}
}
