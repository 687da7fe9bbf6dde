package web

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

// runPage is the data for run.html: the form that starts a build of a branch or tag.
type runPage struct {
	Repo      string
	Ref       string    // as typed; empty means the default branch
	Event     fsm.Event // the event that the conditions see
	Events    []fsm.Event
	Workflow  string          // the file of the chosen workflow, or ""
	Workflows []api.Workflow  // those that can be chosen
	Resolved  api.ResolvedRef // zero if Ref could not be resolved
	Links     api.ForgeLinks
	Declared  []declaredInput
	Text      string // the inputs as name=value lines, if the declared ones are unknown
	Error     string
	Key       string // idempotency key: submitting the form twice creates one build
}

func (p *Pages) runForm(w http.ResponseWriter, r *http.Request) {
	p.showRunForm(w, r, r.URL.Query(), nil)
}

// showRunForm renders the form with the values that the user has entered. rejected is the error of the submission,
// or nil.
func (p *Pages) showRunForm(w http.ResponseWriter, r *http.Request, form url.Values, rejected *api.Problem) {
	v := runPage{Repo: form.Get("repo"), Ref: strings.TrimSpace(form.Get("ref")), Text: form.Get("inputs"), Key: rand.Text()}
	v.Event, v.Events = cmp.Or(fsm.Event(form.Get("event")), fsm.EventManual), startEvents
	query := url.Values{"repo": {v.Repo}, "ref": {v.Ref}}
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/resolve?" + query.Encode()}, &v.Resolved); err != nil {
		problem, ok := errors.AsType[*api.Problem](err)
		if !ok || v.Repo == "" || problem.Code != api.CodeInvalid && problem.Code != api.CodeRemoteFailed {
			p.fail(w, r, err)
			return
		}
		rejected = problem
	}
	if repo, ok := api.StateOf(r.Context()).Repo(v.Repo); ok && v.Resolved.SHA != "" {
		v.Links = api.ForgeLinksOf(fsm.Commit{CloneURL: repo.CloneURL, Forge: repo.Forge, Ref: v.Resolved.Ref, SHA: v.Resolved.SHA})
	}
	entered := fieldInputs(form)
	for _, in := range v.chooseWorkflow(form.Get("workflow")) {
		value, ok := entered[in.Name]
		if !ok {
			value = in.Default
		}
		v.Declared = append(v.Declared, declaredInput{in, value})
	}
	if rejected != nil {
		v.Error = rejected.Detail
	}
	p.page(w, r, "run", "Run "+v.Repo, v)
}

// chooseWorkflow sets Workflows and Workflow, and returns the inputs that the form has. file may be empty.
func (v *runPage) chooseWorkflow(file string) []pipeline.Input {
	inputs := v.Resolved.Inputs
	for _, w := range v.Resolved.Workflows {
		if !w.Dispatch {
			continue
		}
		v.Workflows = append(v.Workflows, w)
		if w.File == file {
			v.Workflow, v.Resolved.Warning, inputs = file, "", w.Inputs // the warning is about the pipeline file
		}
	}
	if file != "" && v.Workflow == "" { // keep the choice, so that submitting the form again starts nothing else
		v.Workflow, v.Workflows, inputs = file, append(v.Workflows, api.Workflow{File: file}), nil
	}
	return inputs
}

// submitRunForm starts the build, or shows the form again with the inputs of another ref or with an error.
func (p *Pages) submitRunForm(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		p.Problem(w, r, newProblem(http.StatusBadRequest, api.CodeInvalid, "invalid form: %s", err))
		return
	}
	// If the user has chosen another workflow, the form has the fields of the previous one.
	if r.PostForm.Has("load") || r.PostForm.Get("workflow") != r.PostForm.Get("loaded") {
		p.showRunForm(w, r, r.PostForm, nil)
		return
	}
	b, index, err := p.startBuild(r)
	if problem, ok := errors.AsType[*api.Problem](err); ok {
		p.showRunForm(w, r, r.PostForm, problem)
		return
	}
	if err != nil {
		p.fail(w, r, err)
		return
	}
	http.Redirect(w, r, fmt.Sprintf("/builds/%d?index=%d", b.ID, index), http.StatusSeeOther)
}

func (p *Pages) startBuild(r *http.Request) (b api.Build, index uint64, err error) {
	form := r.PostForm
	request := api.NewBuild{Repo: form.Get("repo"), Ref: strings.TrimSpace(form.Get("ref")), Inputs: fieldInputs(form)}
	request.Workflow = form.Get("workflow")
	if event := fsm.Event(form.Get("event")); event != fsm.EventManual { // an older leader rejects the field
		request.Event = event
	}
	if form.Has("inputs") {
		if request.Inputs, err = parseInputs(form.Get("inputs")); err != nil {
			return b, 0, err
		}
	}
	index, err = p.api.Do(r, api.Call{
		Method: http.MethodPost, Path: prefix + "/builds", Body: request,
		Key: url.QueryEscape(display.TruncateChars(form.Get("key"), 80)),
	}, &b)
	return b, index, err
}

// startEvents lists the events that the conditions of a manual build can see.
var startEvents = []fsm.Event{fsm.EventPush, fsm.EventTag, fsm.EventPullRequest, fsm.EventManual, fsm.EventSchedule}
