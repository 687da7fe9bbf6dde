package client

import (
	"context"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Cause returns the failed tests, the annotations and the first error of a job. Attempt 0 selects the current attempt.
func (c *Client) Cause(ctx context.Context, job fsm.JobID, attempt int) (api.JobCause, error) {
	return get[api.JobCause](ctx, c, "/jobs/"+job.String()+"/cause", attemptQuery(attempt))
}
