package web

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/lib/display"
)

// leavePage is the data for node_leave.html.
type leavePage struct {
	ID, Name string
	Progress string // empty if the node is not leaving
	Error    string // why the node could not leave
	Left     bool
	Lost     int // number of files that had no other copy
}

// nodeLeave asks for confirmation, or shows the progress if the node is already leaving. It runs on that node.
func (p *Pages) nodeLeave(w http.ResponseWriter, r *http.Request, name string) {
	var progress api.LeaveProgress
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/leave"}, &progress); err != nil {
		p.fail(w, r, err)
		return
	}
	p.renderLeave(w, r, http.StatusOK, leavePage{Name: name, Progress: describeLeave(progress)})
}

// leave handles the confirmation form. It responds with the result and not a redirect, because the node then stops.
func (p *Pages) leave(w http.ResponseWriter, r *http.Request, name string) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		p.Problem(w, r, newProblem(http.StatusBadRequest, api.CodeInvalid, "invalid form: %s", err))
		return
	}
	var result struct {
		Lost int `json:"lost_files"`
	}
	path := prefix + "/leave?force=" + strconv.FormatBool(r.PostForm.Has("force"))
	if _, err := p.api.Do(r, api.Call{Method: http.MethodPost, Path: path}, &result); err != nil {
		p.renderLeave(w, r, http.StatusConflict, leavePage{Name: name, Error: err.Error()})
		return
	}
	p.renderLeave(w, r, http.StatusOK, leavePage{Name: name, Left: true, Lost: result.Lost})
}

func (p *Pages) renderLeave(w http.ResponseWriter, r *http.Request, status int, v leavePage) {
	v.ID = r.PathValue("id")
	p.render(w, status, "node_leave", "Leave the cluster: "+v.Name, viewer{Can: permissionsOf(r)}, v)
}

func describeLeave(p api.LeaveProgress) string {
	switch p.Phase {
	case api.LeaveDraining:
		return fmt.Sprintf("Waiting for its jobs to finish: %d left.", p.Jobs)
	case api.LeaveSealing:
		return "Storing the logs of finished jobs."
	case api.LeaveCopying:
		return fmt.Sprintf("Copying %s: %d of %d, %s of %s.",
			p.Store, p.FilesCopied, p.Files, display.Bytes(p.BytesCopied), display.Bytes(p.Bytes))
	case api.LeaveRemoving:
		return "Waiting for other nodes to take over its roles."
	case api.LeaveIdle:
	}
	return ""
}
