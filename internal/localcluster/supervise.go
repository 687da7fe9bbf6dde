package localcluster

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// restartDelay is the time between the exit of a node and its restart.
const restartDelay = 200 * time.Millisecond

// Supervise restarts each node whenever it exits, like a service manager, until ctx is done.
func (c *Cluster) Supervise(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, n := range c.Nodes {
		group.Go(func() error {
			for {
				_ = n.WaitExit(ctx) // restart after any kind of exit
				if !backoff.Sleep(ctx, restartDelay) {
					return nil
				}
				if err := n.Launch(); err != nil {
					return err
				}
			}
		})
	}
	return group.Wait()
}
