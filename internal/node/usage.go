package node

import (
	"math"
	"sync"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/link"
)

// usageInterval is how often a node gossips its CPU, memory and disk usage. These figures are only displayed, so they
// need not be fresher. The leader receives current figures with each heartbeat.
const usageInterval = 10 * time.Second

// gossipedLoad is the changing part of this node's gossip. Several loops each update their own fields.
type gossipedLoad struct {
	publish   func(cluster.Load)
	lastUsage time.Time // used only by recordUsage, which is not called concurrently

	mu   sync.Mutex
	load cluster.Load
}

func (g *gossipedLoad) update(change func(*cluster.Load)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(&g.load)
	g.publish(g.load)
}

func (g *gossipedLoad) current() cluster.Load {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.load
}

// recordUsage gossips at most one sample per usageInterval. It rounds the figures, so that small changes cause no gossip.
func (g *gossipedLoad) recordUsage(sample link.Load) {
	if time.Since(g.lastUsage) < usageInterval {
		return
	}
	g.lastUsage = time.Now()
	const memoryStep, diskStep = 32 << 20, 256 << 20
	g.update(func(l *cluster.Load) {
		l.CPU = int64(math.Round(sample.CPU*10)) * 100
		l.Memory, l.Disk = sample.Memory/memoryStep*memoryStep, sample.Disk/diskStep*diskStep
	})
}

// usageOf returns a member's resource usage for the API, or nil if it has not reported any.
func usageOf(l cluster.Load) *api.NodeUsage {
	if l.Memory == 0 { // a running host always uses some memory
		return nil
	}
	return &api.NodeUsage{CPU: l.CPU, Memory: l.Memory, DiskFree: l.Disk}
}

// bucketOf returns a member's bucket status for the API, or nil if it has no bucket.
func bucketOf(l cluster.Load) *api.NodeBucket {
	if l.Bucket == "" {
		return nil
	}
	return &api.NodeBucket{ID: l.Bucket, Down: l.BucketDown, Waiting: l.Waiting}
}

// engineOf returns a member's Docker engine warnings for the API, or nil if it has none.
func engineOf(l cluster.Load) *api.NodeEngine {
	texts := executor.EngineWarnings(l.EngineWarnings).Texts()
	if len(texts) == 0 {
		return nil
	}
	return &api.NodeEngine{Warnings: texts}
}
