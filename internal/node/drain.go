package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// drainPollInterval is how often a leaving node asks the leader how many jobs it still has.
const drainPollInterval = 500 * time.Millisecond

// leave removes this node from the cluster. It first lets the node's jobs finish, and waits until no job log is stored
// only here. If any step fails, the node stays a member and accepts jobs again.
func (n *node) leave(ctx context.Context) (err error) {
	self := fsm.NodeID(n.cluster.Identity().NodeID)
	defer func() {
		if err != nil {
			err = errors.Join(err, n.peers.ResumeNode(context.WithoutCancel(ctx), n.auth.Token(), self))
		}
	}()
	if err := n.drain(ctx, self); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	if err := n.storage.LogReplicator.WaitSealed(ctx); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	return n.cluster.Leave(ctx)
}

// drain stops new jobs from being placed on a node, and returns when its last job has ended.
func (n *node) drain(ctx context.Context, id fsm.NodeID) error {
	jobs, err := n.peers.DrainNode(ctx, n.auth.Token(), id)
	ticker := time.NewTicker(drainPollInterval)
	defer ticker.Stop()
	for err == nil && jobs > 0 {
		select {
		case <-ticker.C:
			jobs, err = n.peers.CountJobs(ctx, n.auth.Token(), id)
		case <-ctx.Done():
			return fmt.Errorf("%d jobs are still running on node %s: %w", jobs, id, ctx.Err())
		}
	}
	return err
}
