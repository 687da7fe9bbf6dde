package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/job/outline"
)

// causeTimeout limits the wait for a log. The failed tests are known without it.
const causeTimeout = 2 * time.Second

// JobCause explains the result of an attempt. Its parts are in the order in which to read them. An attempt that has
// not failed can have annotations only.
type JobCause struct {
	Job     fsm.JobID `json:"job"`
	Attempt int       `json:"attempt" doc:"0 if the job has no attempt"`
	Failed  bool      `json:"failed" doc:"The attempt or one of its steps failed"`

	Mark *FailureMark `json:"mark,omitempty" doc:"Whether the job has failed before; absent if it has failed tests"`

	Tests     []FailedTest `json:"tests,omitempty" doc:"Failed tests from the JUnit reports"`
	MoreTests int          `json:"more_tests,omitempty" doc:"Number of failed tests that are not listed"`

	Annotations     []Annotation `json:"annotations,omitempty" doc:"Errors (the failed command's first), warnings and notices; at most 50 of each"`
	MoreAnnotations int          `json:"more_annotations,omitempty" doc:"Number of annotations that are not listed"`

	Excerpt  *LogExcerpt `json:"excerpt,omitempty"`
	LogError string      `json:"log_error,omitempty" doc:"Why the log, or part of it, is unavailable"`
}

// FailedTest is a test that failed in an attempt.
type FailedTest struct {
	Suite   string       `json:"suite,omitempty"`
	Name    string       `json:"name"`
	Message string       `json:"message,omitempty"`
	Mark    *FailureMark `json:"mark,omitempty" doc:"Whether the test has failed before"`
}

// Annotation is a message that a step printed with ::error, ::warning or ::notice. Its fields are plain text.
type Annotation struct {
	Level   string `json:"level" enum:"error,warning,notice"`
	Title   string `json:"title,omitempty"`
	Message string `json:"message"`
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`
	EndLine int    `json:"end_line,omitempty"`
	Column  int    `json:"column,omitempty"`
	URL     string `json:"url,omitempty" doc:"Page of the file and line at the forge"`
	LogLine int    `json:"log_line" doc:"Number of the line in the log, starting at 1"`
	// Duplicate tells clients to leave out Message.
	Duplicate bool `json:"duplicate,omitempty" doc:"A failed test has the same message"`
}

type causeInput struct {
	ID      string `path:"id" example:"42.1"`
	Attempt int    `query:"attempt" minimum:"1" doc:"Attempt number; defaults to the current attempt"`
}

func (h *logHandler) registerCause(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "job-cause", Method: http.MethodGet, Path: prefix + "/jobs/{id}/cause", Tags: []string{"logs"},
		Summary: "Get the failed tests, annotations and first error of a job", Middlewares: reg.routed(onReplica),
	}, h.jobCause)
}

func (h *logHandler) jobCause(ctx context.Context, in *causeInput) (*struct{ Body JobCause }, error) {
	id, err := fsm.ParseJobID(in.ID)
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	a, ok, prob := logRequest{job: id, attempt: in.Attempt}.find(stateOf(ctx))
	if prob != nil {
		return nil, prob
	}
	_, stepFailed := testhistory.FirstFailedStep(&a)
	out := JobCause{Job: id, Attempt: a.N, Failed: stepFailed || a.Status == fsm.Failed || a.Status == fsm.Errored}
	j, _ := stateOf(ctx).Job(id) // find has checked it
	if out.Failed {
		out.addTests(ctx, j, a)
	}
	if ok {
		h.addFromLog(ctx, &out, j, a)
	}
	return &struct{ Body JobCause }{out}, nil
}

// addTests adds the failed tests and the marks. Only the last attempt of a job has marks.
func (c *JobCause) addTests(ctx context.Context, j *fsm.Job, a fsm.Attempt) {
	var marks FailureMarks
	if a.N == len(j.Attempts) {
		marks = failureMarksOf(ctx, j.ID.Build)
	}
	c.Mark = marks.Of(j.ID, "", "")
	if a.Tests == nil {
		return
	}
	for _, t := range a.Tests.Failures {
		message := strings.TrimPrefix(strings.TrimSpace(t.Text), "Failed\n") // Go's reporters start each message so
		c.Tests = append(c.Tests, FailedTest{t.Suite, t.Name, message, marks.Of(j.ID, t.Suite, t.Name)})
	}
	c.MoreTests = max(0, a.Tests.Failed-len(c.Tests))
}

// addFromLog adds the annotations and the excerpt.
func (h *logHandler) addFromLog(ctx context.Context, c *JobCause, j *fsm.Job, a fsm.Attempt) {
	b, ok := stateOf(ctx).Build(c.Job.Build)
	if !ok || j.Kind == fsm.KindPlan && a.Cause == fsm.CauseConfig {
		return // the plan job's reason lists the errors in the pipeline file
	}
	ctx, cancel := context.WithTimeout(ctx, causeTimeout)
	defer cancel()
	log, err := h.indexes.index(ctx, c.Job, a, 0)
	for _, found := range log.Outline().Annotations() {
		if view := c.annotation(found, b.Commit); !view.Duplicate || view.File != "" || view.Title != "" {
			c.Annotations = append(c.Annotations, view)
		}
	}
	c.MoreAnnotations = log.Outline().Omitted
	// A partial log would show the wrong lines as the last ones. A lost attempt has no others.
	if err != nil && (a.Cause != fsm.CauseNodeLost || log.Lines() == 0) {
		c.LogError = err.Error()
		if errors.Is(err, context.DeadlineExceeded) {
			c.LogError = "reading the log took longer than " + causeTimeout.String() + ": try again, or use another node"
		}
		return
	}
	if c.Failed && log.Lines() > 0 {
		job := jobView(stateOf(ctx), j)
		job.useLoggedSteps(log.Outline().Headings)
		a.Steps = withOmittedSteps(a.Steps, job.Steps)
		c.Annotations = failedOutputOf(log, a).ownErrorsFirst(c.Annotations)
		c.Excerpt = c.excerpt(log, a, h.indexes.firstError(c.Job, a, log))
		if step, ok := testhistory.FirstFailedStep(&a); ok {
			c.Excerpt.Step = stepName(job, step)
		}
	}
}

// withOmittedSteps returns an attempt's steps at the indexes that its log uses. A result that was too large to store
// lacks some steps, which are then zero.
func withOmittedSteps(stored []fsm.StepResult, names []string) []fsm.StepResult {
	all, rest := make([]fsm.StepResult, len(names)), stored
	for i, name := range names {
		if len(rest) > 0 && rest[0].Name == name {
			all[i], rest = rest[0], rest[1:]
		}
	}
	if len(rest) > 0 { // a name was truncated, or the job is a plan job
		return stored
	}
	return all
}

// stepName returns the name of a step, or "" if it has none.
func stepName(j Job, step int) string {
	if step < len(j.Steps) && j.Steps[step] == j.StepTitles[step] { // an unnamed step's title is its first command
		return j.Steps[step]
	}
	return ""
}

func (c *JobCause) annotation(a outline.Annotation, commit fsm.Commit) Annotation {
	return Annotation{
		Level: a.Level, Title: a.Title, Message: a.Message, File: a.File, Line: a.Line, EndLine: a.EndLine,
		Column: a.Column, LogLine: a.LogLine, URL: forgeFileURL(commit, a.File, a.Line, a.EndLine),
		Duplicate: c.inTestMessage(a.Message),
	}
}

// Below these lengths, a text can be part of a test's message by accident, and a test's name part of a line.
const (
	minDuplicateBytes = 12
	minTestNameBytes  = 5
)

// inTestMessage reports whether the message of a failed test contains text.
func (c *JobCause) inTestMessage(text string) bool {
	for _, t := range c.Tests {
		if len(text) >= minDuplicateBytes && strings.Contains(t.Message, text) {
			return true
		}
	}
	return false
}
