package client

import (
	"context"

	"github.com/codepr/narwhal/api"
)

// Keys returns the plan for a key rotation, and the progress of the last one.
func (c *Client) Keys(ctx context.Context) (api.Keys, error) {
	return get[api.Keys](ctx, c, "/keys", nil)
}

// RotateKeys starts a key rotation, unless one is in progress. It does not wait for its end. The rotation replaces the
// built-in admin token, so a client that uses that token stops working. key is an idempotency key from NewKey.
func (c *Client) RotateKeys(ctx context.Context, key string) (api.Keys, error) {
	return post[api.Keys](ctx, c, "/keys/rotate", key)
}
