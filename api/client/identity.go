package client

import (
	"context"

	"github.com/codepr/narwhal/api"
)

// Whoami returns the name, role and scope of the client's token.
func (c *Client) Whoami(ctx context.Context) (api.Identity, error) {
	return get[api.Identity](ctx, c, "/whoami", nil)
}

// CA returns the certificate of the cluster's certificate authority. It needs no token.
func (c *Client) CA(ctx context.Context) (api.CA, error) {
	return get[api.CA](ctx, c, "/ca", nil)
}
