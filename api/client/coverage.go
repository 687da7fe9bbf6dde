package client

import (
	"context"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Coverage returns the coverage of a build's jobs, each with its change against the base.
func (c *Client) Coverage(ctx context.Context, id fsm.BuildID) (api.BuildCoverage, error) {
	return get[api.BuildCoverage](ctx, c, "/builds/"+formatID(id)+"/coverage", nil)
}
