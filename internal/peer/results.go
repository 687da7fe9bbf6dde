package peer

import (
	"context"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// FindResult asks the leader for the result of a job with "reuse". It implements runner.Results.
func (c *Client) FindResult(
	ctx context.Context, repo string, scopes []string, name, key string,
) (r fsm.JobResult, found bool, err error) {
	found, err = c.callLeader(ctx, api.ResultsPath, api.FindResult{Repo: repo, Scopes: scopes, Name: name, Key: key}, &r)
	return r, found, err
}
