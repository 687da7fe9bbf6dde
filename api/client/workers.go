package client

import (
	"context"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// Workers lists the workers.
func (c *Client) Workers(ctx context.Context) ([]api.Node, error) {
	type page struct {
		Workers []api.Node `json:"workers"`
		Next    string     `json:"next"`
	}
	return listAll(ctx, c, "/workers", nil, func(p page) ([]api.Node, string) { return p.Workers, p.Next })
}

// WorkerTokens lists the worker tokens, without their values.
func (c *Client) WorkerTokens(ctx context.Context) ([]api.WorkerToken, error) {
	type page struct {
		Tokens []api.WorkerToken `json:"worker_tokens"`
		Next   string            `json:"next"`
	}
	return listAll(ctx, c, "/worker-tokens", nil, func(p page) ([]api.WorkerToken, string) { return p.Tokens, p.Next })
}

// CreateWorkerToken creates a worker token. key is an idempotency key from NewKey.
func (c *Client) CreateWorkerToken(
	ctx context.Context, t api.NewWorkerToken, key string,
) (api.CreatedWorkerToken, error) {
	return createToken[api.CreatedWorkerToken](ctx, c, "/worker-tokens", t, key)
}

// RevokeWorkerToken revokes a worker token by name or ID.
func (c *Client) RevokeWorkerToken(ctx context.Context, name string) error {
	return c.remove(ctx, "/worker-tokens/"+url.PathEscape(name), nil)
}
