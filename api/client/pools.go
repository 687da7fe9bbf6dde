package client

import (
	"context"

	"github.com/codepr/narwhal/api"
)

// Pools lists the pools of machines, in the order of the pools file.
func (c *Client) Pools(ctx context.Context) ([]api.Pool, error) {
	list, err := get[struct {
		Pools []api.Pool `json:"pools"`
	}](ctx, c, "/pools", nil)
	return list.Pools, err
}
