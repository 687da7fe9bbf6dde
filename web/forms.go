package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

const maxFormBytes = 64 << 10

// approvalTarget is what an approval form refers to: a job, or one step of an attempt.
type approvalTarget struct {
	Job     fsm.JobID
	Attempt int
	Step    string
	From    string // the page to return to; empty for the job's own
}

// registerForms registers the handlers for the pages' buttons. Each makes one API call and redirects to a page that
// reflects the result.
func (p *Pages) registerForms() {
	p.handleForm("/schedules/{id}/run", func(r *http.Request) (string, uint64, error) {
		b, index, err := p.postForBuild(r, nil, nil)
		return fmt.Sprintf("/builds/%d", b.ID), index, err
	})
	p.handleForm("/builds/{id}/cancel", p.cancelBuild)
	p.handleForm("/builds/{id}/retry", p.retryBuild)
	p.handleForm("/jobs/{id}/retry", p.retryJob)
	decide := func(r *http.Request) (string, uint64, error) {
		var j api.Job
		q := url.Values{"step": {r.PostFormValue("step")}, "attempt": {cmp.Or(r.PostFormValue("attempt"), "0")}}
		q.Set("comment", r.PostFormValue("comment"))
		q.Set("rollback", strconv.FormatBool(r.PostForm.Has("rollback")))
		index, err := p.api.Do(r, api.Call{Method: http.MethodPost, Path: prefix + r.URL.Path + "?" + q.Encode()}, &j)
		if r.PostFormValue("from") == fromApprovals {
			return approvalsPath, index, err
		}
		return urlAfterChange(&j), index, err
	}
	node := func(r *http.Request) (string, uint64, error) {
		var n api.Node
		index, err := p.api.Do(r, api.Call{Method: http.MethodPost, Path: prefix + r.URL.Path}, &n)
		return "/nodes", index, err
	}
	p.handleForm("/nodes/{id}/drain", node)
	p.handleForm("/nodes/{id}/resume", node)
	p.handleForm("/nodes/{id}/remove", p.removeNode)
	p.handleForm("/deliveries/{id}/replay", func(r *http.Request) (string, uint64, error) {
		var d api.Delivery
		index, err := p.api.Do(r, api.Call{Method: http.MethodPost,
			Path: prefix + "/hooks/" + url.PathEscape(r.PathValue("id")) + "/replay"}, &d)
		if d.Build != 0 {
			return fmt.Sprintf("/builds/%d", d.Build), index, err
		}
		return tabURL(repoSettingsURL(r.PostFormValue("repo")), webhookTab), index, err
	})
	p.handleForm("/jobs/{id}/approve", decide)
	p.handleForm("/jobs/{id}/reject", decide)
	p.handleForm("/jobs/{id}/cancel", func(r *http.Request) (string, uint64, error) {
		var j api.Job
		index, err := p.api.Do(r, api.Call{Method: http.MethodPost, Path: prefix + r.URL.Path}, &j)
		return urlAfterChange(&j), index, err
	})
}

// postForBuild sends a form's request to the API route with the same path, which responds with a build.
func (p *Pages) postForBuild(r *http.Request, query url.Values, body any) (b api.Build, index uint64, err error) {
	target := prefix + r.URL.Path
	if len(query) > 0 {
		target += "?" + query.Encode()
	}

	index, err = p.api.Do(r, api.Call{Method: http.MethodPost, Path: target,
		Key: url.QueryEscape(display.TruncateChars(r.PostFormValue("key"), 80)), Body: body}, &b)
	return b, index, err
}

// cancelBuild cancels a build, or the run of one of its workflows.
func (p *Pages) cancelBuild(r *http.Request) (redirect string, index uint64, err error) {
	if workflow := r.PostFormValue("workflow"); workflow != "" {
		b, index, err := p.postForBuild(r, url.Values{"workflow": {workflow}}, nil)
		return overviewURL(b.ID), index, err
	}

	b, index, err := p.postForBuild(r, nil, nil)
	return fmt.Sprintf("/builds/%d", b.ID), index, err
}

// retryBuild retries a build. After a retry of one workflow, it returns the overview, which shows that run.
func (p *Pages) retryBuild(r *http.Request) (redirect string, index uint64, err error) {
	form := r.PostForm
	retry := api.Retry{Failed: form.Has("failed"), Workflow: form.Get("workflow"), Debug: form.Has("debug")}
	switch {
	case form.Has("fields"):
		retry.Inputs = fieldInputs(form)
	case form.Has("inputs"):
		if retry.Inputs, err = parseInputs(form.Get("inputs")); err != nil {
			return "", 0, err
		}
	}

	b, index, err := p.postForBuild(r, nil, retry)
	if retry.Workflow != "" {
		return overviewURL(b.ID), index, err
	}
	return fmt.Sprintf("/builds/%d", b.ID), index, err
}

// retryJob retries a job, and returns the page of the job that runs again. The build's page would open on the failure
// of another job, if the retry keeps one.
func (p *Pages) retryJob(r *http.Request) (redirect string, index uint64, err error) {
	retry := api.JobRetry{FromStep: r.PostFormValue("from_step"), Rollback: r.PostForm.Has("rollback")}
	b, index, err := p.postForBuild(r, nil, retry)
	if old, _, problem := requestedAttempt(r); problem == nil {
		// The job can have another position in a new build.
		if i := slices.IndexFunc(b.Jobs, func(j api.Job) bool { return j.Name == old.Name }); i >= 0 {
			return urlAfterChange(&b.Jobs[i]), index, err
		}
	}
	return fmt.Sprintf("/builds/%d", b.ID), index, err
}

// urlAfterChange returns the page that shows the effect of a button on a job. The effect on a plan job is in the jobs
// that it plans.
func urlAfterChange(j *api.Job) string {
	if j.Kind == fsm.KindPlan {
		return fmt.Sprintf("/builds/%d", j.Build)
	}
	return jobURL(j.ID)
}

func (p *Pages) handleForm(path string, do func(r *http.Request) (redirect string, index uint64, err error)) {
	p.api.HandlePage("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
		if err := r.ParseForm(); err != nil {
			p.Problem(w, r, newProblem(http.StatusBadRequest, api.CodeInvalid, "invalid form: %s", err))
			return
		}
		confirmed := r.PostForm.Get("rollback")
		r.PostForm.Del("rollback")
		redirect, index, err := do(r)
		if reason := rollbackReason(err); reason != "" && reason == confirmed { // otherwise the user has not seen it
			r.PostForm.Set("rollback", confirmed)
			redirect, index, err = do(r)
		}
		if p.confirmRollback(w, r, err) {
			return
		}
		if err != nil {
			p.fail(w, r, err)
			return
		}
		http.Redirect(w, r, withQuery(redirect, url.Values{"index": {strconv.FormatUint(index, 10)}}), http.StatusSeeOther)
	})
}

// parseInputs parses the format that inputLines writes.
func parseInputs(text string) (map[string]string, error) {
	inputs := make(map[string]string)
	last := ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		if more, ok := strings.CutPrefix(line, " "); ok && last != "" {
			inputs[last] += "\n" + more
			continue
		}
		if strings.TrimSpace(line) == "" {
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		if !ok {
			return nil, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid,
				"inputs: invalid line %.80q; use name=value, and start continuation lines with a space", line)
		}
		last = strings.TrimSpace(name)
		inputs[last] = value
	}
	return inputs, nil
}
