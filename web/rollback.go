package web

import (
	"errors"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// rollbackView is the page that asks whether an approval or a retry is meant as a rollback.
type rollbackView struct {
	Path   string
	Job    fsm.JobID
	Reason string
	Fields url.Values // of the form that the API refused
}

// rollbackReason returns the API's message if it refused a request for the lack of a rollback, and otherwise "". The
// message names the commit that would be replaced.
func rollbackReason(err error) string {
	if problem, ok := errors.AsType[*api.Problem](err); ok && problem.Code == api.CodeRollbackRequired {
		return problem.Detail
	}
	return ""
}

// confirmRollback responds with a confirmation if the API refused a job's form because it needs a rollback. It reports
// whether it did.
func (p *Pages) confirmRollback(w http.ResponseWriter, r *http.Request, err error) bool {
	reason := rollbackReason(err)
	job, badID := fsm.ParseJobID(r.PathValue("id"))
	if reason == "" || badID != nil {
		return false
	}
	p.render(w, http.StatusConflict, "rollback", "Roll back to an older commit?", viewer{Can: permissionsOf(r)},
		rollbackView{Path: r.URL.EscapedPath(), Job: job, Reason: reason, Fields: r.PostForm})
	return true
}
