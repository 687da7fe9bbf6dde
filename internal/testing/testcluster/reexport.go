package testcluster

import (
	"context"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/internal/localcluster"
)

// This file re-exports the parts of package localcluster that tests use unchanged, so that they need only one import.

type (
	// Network is a virtual network that can be partitioned.
	Network = localcluster.Network
	// Repository is a local git repository that builds can fetch from.
	Repository = localcluster.Repository
)

// NewNetwork creates a network for n nodes. It requires root.
func NewNetwork(ctx context.Context, n int) (*Network, error) { return localcluster.NewNetwork(ctx, n) }

// NewRepository creates an empty repository whose initial branch is main.
func NewRepository(dir, name string) (*Repository, error) {
	return localcluster.NewRepository(dir, name)
}

// Loopback returns an unused loopback address.
func Loopback() string { return localcluster.Loopback() }

// Voters returns the number of voters in a cluster of n nodes.
func Voters(n int) int { return localcluster.Voters(n) }

// Await calls check until it returns true or ctx is done. See [localcluster.Await].
func Await(ctx context.Context, description string, check func(context.Context) (bool, error)) error {
	return localcluster.Await(ctx, description, check)
}

// Diverged returns the number of voters whose state differs from the leader's. See [localcluster.Diverged].
func Diverged(ctx context.Context, leader *client.Client, others []*client.Client) (int, error) {
	return localcluster.Diverged(ctx, leader, others)
}
