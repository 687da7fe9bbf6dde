package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/job/errorline"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/joblog/book"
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
	j, _ := stateOf(ctx).Job(id) // find has checked it

	var marks FailureMarks
	if hasFailed(a) && a.N == len(j.Attempts) { // only the last attempt has marks
		marks = failureMarksOf(ctx, id.Build)
	}
	out := newJobCause(j, a, marks)
	if ok {
		h.indexes.addFromLog(ctx, &out, j, a)
	}
	return &struct{ Body JobCause }{out}, nil
}

// Cause returns the cause of the last attempt of a job in state, without marks. It checks no permissions.
func (s *Server) Cause(ctx context.Context, state *fsm.State, j *fsm.Job) JobCause {
	a, ok := j.Current()
	c := newJobCause(j, a, nil)
	if ok {
		ctx = withHistory(context.WithValue(ctx, stateKey, state), s.deps.History, state)
		s.indexes.addFromLog(ctx, &c, j, a)
	}
	return c
}

// CauseInLog is Server.Cause for a caller that has the attempt's log, and no earlier builds.
func CauseInLog(state *fsm.State, j *fsm.Job, log *book.Index) JobCause {
	a, _ := j.Current()
	c := newJobCause(j, a, nil)
	c.addAnnotations(log, fsm.Commit{})
	if c.Failed && log.Lines() > 0 {
		job, a := withLoggedSteps(state, j, a, log)
		c.addExcerpt(log, job, a, findFirstError(log, a))
	}
	return c
}

func hasFailed(a fsm.Attempt) bool {
	_, stepFailed := testhistory.FirstFailedStep(&a)
	return stepFailed || a.Status == fsm.Failed || a.Status == fsm.Errored
}

// newJobCause returns the parts of a cause that need no log.
func newJobCause(j *fsm.Job, a fsm.Attempt, marks FailureMarks) JobCause {
	c := JobCause{Job: j.ID, Attempt: a.N, Failed: hasFailed(a)}
	c.Mark = marks.Of(j.ID, "", "")
	if !c.Failed || a.Tests == nil {
		return c
	}

	for i, t := range a.Tests.Failures {
		if slices.Contains(a.Tests.Failures[:i], t) { // a merged report repeats the others
			continue
		}

		message := strings.TrimPrefix(strings.TrimSpace(t.Text), "Failed\n") // Go's reporters start each message so
		c.Tests = append(c.Tests, FailedTest{t.Suite, t.Name, message, marks.Of(j.ID, t.Suite, t.Name)})
	}
	c.MoreTests = max(0, a.Tests.Failed-len(a.Tests.Failures))
	return c
}

// addFromLog adds the annotations and the excerpt.
func (indexes *logIndexCache) addFromLog(ctx context.Context, c *JobCause, j *fsm.Job, a fsm.Attempt) {
	b, ok := stateOf(ctx).Build(c.Job.Build)
	if !ok || j.Kind == fsm.KindPlan && a.Cause == fsm.CauseConfig {
		return // the plan job's reason lists the errors in the pipeline file
	}
	ctx, cancel := context.WithTimeout(ctx, causeTimeout)
	defer cancel()
	log, err := indexes.index(ctx, c.Job, a, 0)
	c.addAnnotations(log, b.Commit)

	// A partial log would show the wrong lines as the last ones. A lost attempt has no others.
	if err != nil && (a.Cause != fsm.CauseNodeLost || log.Lines() == 0) {
		c.LogError = err.Error()
		if errors.Is(err, context.DeadlineExceeded) {
			c.LogError = "reading the log took longer than " + causeTimeout.String() + ": try again, or use another node"
		}
		return
	}
	if c.Failed && log.Lines() > 0 {
		job, a := withLoggedSteps(stateOf(ctx), j, a, log)
		c.addExcerpt(log, job, a, indexes.firstError(c.Job, a, log))
		indexes.useNewLines(ctx, c.Excerpt, j, a, log)
	}
}

func (c *JobCause) addAnnotations(log *book.Index, commit fsm.Commit) {
	for _, found := range log.Outline().Annotations() {
		if view := c.annotation(found, commit); !view.Duplicate || view.File != "" || view.Title != "" {
			c.Annotations = append(c.Annotations, view)
		}
	}
	c.MoreAnnotations = log.Outline().Omitted
}

func (c *JobCause) addExcerpt(log *book.Index, job Job, a fsm.Attempt, found errorline.Result) {
	c.Annotations = failedOutputOf(log, a).ownErrorsFirst(c.Annotations)
	c.Excerpt = c.excerpt(log, a, found)
	if step, ok := testhistory.FirstFailedStep(&a); ok {
		c.Excerpt.Step = stepName(job, step)
	}
}

// withLoggedSteps returns a job and its attempt with the steps that the log has.
func withLoggedSteps(state *fsm.State, j *fsm.Job, a fsm.Attempt, log *book.Index) (Job, fsm.Attempt) {
	job := jobView(state, j)
	job.useLoggedSteps(log.Outline().Headings)
	a.Steps = withOmittedSteps(a.Steps, job.Steps)
	return job, a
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
