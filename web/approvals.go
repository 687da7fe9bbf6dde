package web

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/api"
)

const (
	approvalsPath = "/approvals"
	fromApprovals = "approvals" // a value of approvalTarget.From
)

// maxApprovalCount is the highest exact count in the header.
const maxApprovalCount = 99

// approvalsPage is the data for approvals.html.
type approvalsPage struct {
	api.ApprovalList
	IsFirst bool // it is the first page
}

func (p *Pages) approvals(w http.ResponseWriter, r *http.Request) {
	cursor := r.URL.Query().Get("cursor")
	v := approvalsPage{IsFirst: cursor == ""}
	if err := p.read(r, "/approvals", url.Values{"cursor": {cursor}}, &v.ApprovalList); err != nil {
		p.fail(w, r, err)
		return
	}
	p.page(w, r, "approvals", "Approvals", v)
}

// FromList returns the target for a form in the list of approvals. The user returns to the list after the decision.
func (t approvalTarget) FromList() approvalTarget {
	t.From = fromApprovals
	return t
}

// ApprovalCount returns the count for the header, or "" if nothing waits for the user.
func (c permissions) ApprovalCount() string {
	switch n := api.CountApprovals(c.request.Context(), maxApprovalCount+1); {
	case n == 0:
		return ""
	case n > maxApprovalCount:
		return strconv.Itoa(maxApprovalCount) + "+"
	default:
		return strconv.Itoa(n)
	}
}
