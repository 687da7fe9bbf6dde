package node

import (
	"context"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/doctor"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const witnessDiskInterval = 2 * time.Second

// watchWitnessDisk tells the other nodes whether the data directory's disk is full, until ctx is done. On a node that
// runs jobs, the runner does that.
func (n *node) watchWitnessDisk(ctx context.Context) error {
	host := doctor.Host{DataDir: n.cfg.DataDir, DiskHigh: n.cfg.Storage.Watermarks.High}
	for {
		if full := host.DiskFull(ctx); full != n.load.current().Full && ctx.Err() == nil {
			n.load.update(func(l *cluster.Load) { l.Full = full })
		}
		if !backoff.Sleep(ctx, witnessDiskInterval) {
			return nil
		}
	}
}
