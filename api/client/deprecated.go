package client

import (
	"context"
	"io"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Deprecated: Use [Client.BuildConsistent].
//
//go:fix inline
func (c *Client) BuildNow(ctx context.Context, id fsm.BuildID) (api.Build, error) {
	return c.BuildConsistent(ctx, id)
}

// Deprecated: Use [Client.RetryBuildWith].
//
//go:fix inline
func (c *Client) RetryOtherwise(ctx context.Context, id fsm.BuildID, opts api.Retry, key string) (api.Build, error) {
	return c.RetryBuildWith(ctx, id, opts, key)
}

// Deprecated: Use [Client.WaitForIndex].
//
//go:fix inline
func (c *Client) Settle(ctx context.Context) { c.WaitForIndex(ctx) }

// Deprecated: Use [Client.OpenShell].
//
//go:fix inline
func (c *Client) Enter(ctx context.Context, job fsm.JobID) (io.ReadWriteCloser, error) {
	return c.OpenShell(ctx, job)
}
