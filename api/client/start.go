package client

import (
	"context"
	"net/url"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// ResolveRef returns the commit of a branch or tag on a repository's remote, and the inputs that it declares. An empty
// ref means the default branch.
func (c *Client) ResolveRef(ctx context.Context, repo, ref string) (api.ResolvedRef, error) {
	return get[api.ResolvedRef](ctx, c, "/resolve", url.Values{"repo": {repo}, "ref": {ref}})
}

// CancelJob cancels one job. The other jobs of its build continue, unless they require it to pass.
func (c *Client) CancelJob(ctx context.Context, job fsm.JobID) (api.Job, error) {
	return post[api.Job](ctx, c, "/jobs/"+job.String()+"/cancel", NewKey())
}

// RetryJob starts a new build that reruns one job of a finished build and its dependents. key is an idempotency key
// from NewKey.
func (c *Client) RetryJob(ctx context.Context, job fsm.JobID, key string) (api.Build, error) {
	return post[api.Build](ctx, c, "/jobs/"+job.String()+"/retry", key)
}

// RetryJobWith is like RetryJob, with options.
func (c *Client) RetryJobWith(ctx context.Context, job fsm.JobID, opts api.JobRetry, key string) (api.Build, error) {
	return postJSON[api.Build](ctx, c, "/jobs/"+job.String()+"/retry", key, opts)
}

// RunSchedule starts the build of a schedule now. id is api.Schedule.ID, and key is an idempotency key from NewKey.
func (c *Client) RunSchedule(ctx context.Context, id, key string) (api.Build, error) {
	return post[api.Build](ctx, c, "/schedules/"+url.PathEscape(id)+"/run", key)
}
