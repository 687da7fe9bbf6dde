package api

import (
	"context"
	"errors"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/pipeline"
)

func TestStepTitles(t *testing.T) {
	j := &fsm.Job{Spec: &pipeline.Job{Steps: []pipeline.Step{
		{Name: "build", Command: []string{"make"}}, {Name: "step-2", Command: []string{"login hunter22", "deploy"}},
	}}}
	expect := func(when, want string) {
		t.Helper()
		if got := stepTitles(j); !slices.Equal(got, []string{"build", want}) {
			t.Errorf("%s: titles %q, want build and %q", when, got, want)
		}
	}
	expect("without secrets", "login hunter22 …")
	j.Spec.Secrets = []string{"TOKEN"}
	expect("with secrets", "step-2")
	j.Attempts = []fsm.Attempt{{Steps: []fsm.StepResult{{Name: "step-2", Title: "login *** …"}}}}
	expect("with a result", "login *** …")
}

func TestPartialLineEndsOnlyWithTheAttempt(t *testing.T) {
	for running, want := range map[bool]string{true: "a\nb", false: "a\nb\n"} {
		response := httptest.NewRecorder()
		out := logWriter{w: response, running: running}
		err := errors.Join(out.line(joblog.Line{Text: "a", Partial: true}),
			out.line(joblog.Line{Step: 1, Text: "b", Partial: true}))
		if out.end(); err != nil || response.Body.String() != want {
			t.Errorf("running %v: got %q (%v), want %q", running, response.Body, err, want)
		}
	}
}

func TestInputsOfAnInvalidFileAreNotRetryable(t *testing.T) {
	h := &inputHandler{readFile: func(context.Context, fsm.Commit) ([]pipeline.Input, error) {
		_, err := pipeline.Read("", []byte("stepz: []"), pipeline.Options{})
		return nil, err
	}}
	_, err := h.readInputs(t.Context(), fsm.Commit{})
	if p := inputsProblem(&fsm.Build{ID: 1}, cachedError{err}); p.Status != 422 || p.Code != CodeInvalid {
		t.Errorf("got %+v, want 422", p)
	}
}
