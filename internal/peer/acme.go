package peer

import (
	"context"

	"github.com/codepr/narwhal/api"
)

// CallACME calls the leader's ACME storage. Package acme defines the request and the response.
func (c *Client) CallACME(ctx context.Context, request, response any) error {
	_, err := c.callLeader(ctx, api.ACMEPath, request, response)
	return err
}
