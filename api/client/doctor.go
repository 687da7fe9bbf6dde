package client

import (
	"context"

	"github.com/codepr/narwhal/api"
)

// HealthChecks runs the health checks on all nodes. A failed check is not an error.
func (c *Client) HealthChecks(ctx context.Context) (api.HealthChecks, error) {
	return get[api.HealthChecks](ctx, c, "/doctor", nil)
}
