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
	var out api.Job
	verb := "/reject"
	if approve {
		verb = "/approve"
	}
	err := c.call(ctx, &request{
		method: http.MethodPost, path: prefix + "/jobs/" + job.String() + verb,
		query: url.Values{"attempt": {strconv.Itoa(attempt)}, "step": {step}}, key: NewKey(),
	}, &out)
	return out, err
}
