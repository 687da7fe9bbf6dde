package cluster

import (
	"context"
)

// Deprecated: Use [NodeInfo].
//
//go:fix inline
type Offer = NodeInfo

// Deprecated: Use [ErrDuplicateNode].
var ErrTwin = ErrDuplicateNode

// Deprecated: Use [ErrWrongCluster].
var ErrForeign = ErrWrongCluster

// Deprecated: Use [ErrUnreadableEntry].
var ErrMachine = ErrUnreadableEntry

// Deprecated: Use [Memory.Partition].
//
//go:fix inline
func (m *Memory) Cut(cut func(from string, to string) bool) { m.Partition(cut) }

// Deprecated: Use [Memory.DropWrites].
//
//go:fix inline
func (m *Memory) Lose(lost func(from string, to string) bool) { m.DropWrites(lost) }

// Deprecated: Use [Memory.CloseConns].
//
//go:fix inline
func (m *Memory) HangUp(ip string) { m.CloseConns(ip) }

// Deprecated: Use [SavedState].
//
//go:fix inline
type Saved = SavedState

// Deprecated: Use [Cluster.Probe].
//
//go:fix inline
func (c *Cluster) Knock(ctx context.Context, id string) (bool, bool) { return c.Probe(ctx, id) }
