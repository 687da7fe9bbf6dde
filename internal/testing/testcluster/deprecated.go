package testcluster

import "context"

// Deprecated: Use [Node.WaitReady].
//
//go:fix inline
func (n *Node) Up(ctx context.Context) error { return n.WaitReady(ctx) }

// Deprecated: Use [Node.WaitExit].
//
//go:fix inline
func (n *Node) Await(ctx context.Context) error { return n.WaitExit(ctx) }

// Deprecated: Use [Node.UnexpectedExits].
//
//go:fix inline
func (n *Node) Ends() []error { return n.UnexpectedExits() }

// Deprecated: Use [Node.ClusterAddr].
//
//go:fix inline
func (n *Node) Cluster() string { return n.ClusterAddr() }
