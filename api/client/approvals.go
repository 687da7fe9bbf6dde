package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Approve approves a job that is awaiting approval.
func (c *Client) Approve(ctx context.Context, job fsm.JobID) (api.Job, error) {
	return post[api.Job](ctx, c, "/jobs/"+job.String()+"/approve", NewKey())
}

// Reject rejects a job that is awaiting approval, which ends the job.
func (c *Client) Reject(ctx context.Context, job fsm.JobID) (api.Job, error) {
	return post[api.Job](ctx, c, "/jobs/"+job.String()+"/reject", NewKey())
}

// DecideStep approves or rejects a manual step of one attempt of a job. It fails if another attempt has started
// since.
func (c *Client) DecideStep(ctx context.Context, job fsm.JobID, attempt int, step string, approve bool) (api.Job, error) {
	return c.Decide(ctx, job, Decision{Approve: approve, Step: step, Attempt: attempt})
}

// Decision is the approval or rejection of a job or of one of its manual steps.
type Decision struct {
	Approve bool
	Step    string // empty for the job itself
	Attempt int    // the attempt of Step; 0 means the current one
	Comment string
	// Rollback allows an approved job to deploy an older commit than the current one.
	Rollback bool
}

// Decide is like Approve, Reject and DecideStep, with all options.
func (c *Client) Decide(ctx context.Context, job fsm.JobID, d Decision) (api.Job, error) {
	verb := "/reject"
	if d.Approve {
		verb = "/approve"
	}
	query := url.Values{}
	if d.Step != "" || d.Attempt != 0 {
		query = url.Values{"attempt": {strconv.Itoa(d.Attempt)}, "step": {d.Step}}
	}
	if d.Comment != "" {
		query.Set("comment", d.Comment)
	}
	if d.Rollback {
		query.Set("rollback", "true")
	}
	var out api.Job
	err := c.call(ctx, &request{
		method: http.MethodPost, path: prefix + "/jobs/" + job.String() + verb, query: query, key: NewKey(),
	}, &out)
	return out, err
}

// Approvals lists everything that the caller may approve, oldest first.
func (c *Client) Approvals(ctx context.Context) ([]api.Approval, error) {
	return listAll(ctx, c, "/approvals", nil, func(p api.ApprovalList) ([]api.Approval, string) { return p.Approvals, p.Next })
}
