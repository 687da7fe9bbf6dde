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
)

// runPage is the data for run.html: the form that starts a build of a branch or tag.
type runPage struct {
	Repo     string
	Ref      string    // as typed; empty means the default branch
	Event    fsm.Event // the event that the conditions see
	Events   []fsm.Event
	Resolved api.ResolvedRef // zero if Ref could not be resolved
	Links    api.ForgeLinks
	Declared []declaredInput
	Text     string // the inputs as name=value lines, if the declared ones are unknown
	Error    string
	Key      string // idempotency key: submitting the form twice creates one build
}

func (p *Pages) runForm(w http.ResponseWriter, r *http.Request) {
	p.showRunForm(w, r, r.URL.Query(), nil)
}

// showRunForm renders the form with the values that the user has entered. rejected is the error of the submission,
// or nil.
func (p *Pages) showRunForm(w http.ResponseWriter, r *http.Request, form url.Values, rejected *api.Problem) {
	v := runPage{Repo: form.Get("repo"), Ref: strings.TrimSpace(form.Get("ref")), Text: form.Get("inputs"), Key: rand.Text()}
	v.Event, v.Events = cmp.Or(fsm.Event(form.Get("event")), fsm.EventManual), api.BuildEvents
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
	for _, in := range v.Resolved.Inputs {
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

// submitRunForm starts the build, or shows the form again with the inputs of another ref or with an error.
func (p *Pages) submitRunForm(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		p.Problem(w, r, newProblem(http.StatusBadRequest, api.CodeInvalid, "invalid form: %s", err))
		return
	}
	if r.PostForm.Has("load") {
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
	if event := fsm.Event(form.Get("event")); event != fsm.EventManual { // an older leader rejects the field
		request.Event = event
	}
	if form.Has("inputs") {
		if request.Inputs, err = parseInputs(form.Get("inputs")); err != nil {
			return b, 0, err
		}
	}
	index, err = p.api.Do(r, api.Call{
		Method: http.MethodPost, Path: prefix + "/builds", Key: url.QueryEscape(truncate(form.Get("key"), 80)), Body: request,
	}, &b)
	return b, index, err
}
