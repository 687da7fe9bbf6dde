package node

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/link"
)

// The usage of CPU, memory and disk is only displayed. Nodes and workers send it to the leader with each heartbeat, and
// a node that serves the API asks the leader. Gossip would send each change of each node to all others.

// usageCall returns the usage of all nodes and workers that are connected to the leader.
var usageCall = peer.Call[peer.None, map[fsm.NodeID]api.NodeUsage]{Path: "/node/v1/usage", Timeout: time.Second}

const (
	// usageMaxAge is how long a response to usageCall, or its failure, is reused.
	usageMaxAge = time.Second
	// usageGossipInterval is how often a node gossips its usage, if it must.
	usageGossipInterval = 10 * time.Second
)

// serveUsage serves usageCall.
func (n *node) serveUsage(context.Context, peer.None) (map[fsm.NodeID]api.NodeUsage, error) {
	loads, err := n.dispatcher.Loads()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", peer.ErrUnavailable, err)
	}
	usage := make(map[fsm.NodeID]api.NodeUsage, len(loads))
	for id, sample := range loads {
		if used := usageOf(rounded(sample)); used != nil {
			usage[id] = *used
		} else if id.IsWorker() { // the entry shows that it is connected
			usage[id] = api.NodeUsage{}
		}
	}
	return usage, nil
}

// fetchUsage asks the leader for the usage. The result is nil if there is no leader, or if it does not respond.
func (n *node) fetchUsage() map[fsm.NodeID]api.NodeUsage {
	ctx := context.Background() // several requests share the result
	usage, err := n.serveUsage(ctx, peer.None{})
	if leader, _, ok := n.cluster.Leader(); err != nil && ok {
		usage, err = usageCall.On(ctx, n.peers, fsm.NodeID(leader.ID), peer.None{})
	}
	if err != nil {
		n.log.Debug("cannot get the usage of the nodes", "error", err)
		return nil
	}
	return usage
}

// usageCache limits the requests to the leader.
type usageCache struct {
	fetch func() map[fsm.NodeID]api.NodeUsage

	mu      sync.Mutex
	usage   map[fsm.NodeID]api.NodeUsage
	fetched time.Time
}

// get implements api.Deps.Usage.
func (c *usageCache) get() map[fsm.NodeID]api.NodeUsage {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.fetched) >= usageMaxAge {
		c.usage = c.fetch()
		c.fetched = time.Now()
	}
	return c.usage
}

// gossipedLoad is the changing part of this node's gossip. Several loops each update their own fields.
type gossipedLoad struct {
	publish func(cluster.Load)
	members func() []cluster.Member

	accepted atomic.Bool // a leader has responded to a heartbeat
	// Only recordUsage uses these two, and it is not called concurrently.
	firstSample, lastGossip time.Time

	mu     sync.Mutex
	load   cluster.Load
	sample link.Load
}

func (g *gossipedLoad) update(change func(*cluster.Load)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(&g.load)
	g.publish(g.load)
}

// current returns this node's load with its latest usage, whether that is gossiped or not.
func (g *gossipedLoad) current() cluster.Load {
	g.mu.Lock()
	defer g.mu.Unlock()
	load, used := g.load, rounded(g.sample)
	load.CPU, load.Memory, load.Disk = used.CPU, used.Memory, used.Disk
	return load
}

// recordUsage is called with the sample of each heartbeat.
func (g *gossipedLoad) recordUsage(sample link.Load) {
	g.mu.Lock()
	g.sample = sample
	g.mu.Unlock()
	if g.firstSample.IsZero() {
		g.firstSample = time.Now()
	}
	var used cluster.Load
	if g.mustGossipUsage() {
		if time.Since(g.lastGossip) < usageGossipInterval {
			return
		}
		used, g.lastGossip = rounded(sample), time.Now()
	}
	g.update(func(l *cluster.Load) { l.CPU, l.Memory, l.Disk = used.CPU, used.Memory, used.Disk })
}

// mustGossipUsage reports whether some node cannot get this node's usage from the leader. A node of an earlier release
// does not ask it. And the leader lacks the usage of a node that it rejects, which `narwhal doctor` would then take for
// a witness.
func (g *gossipedLoad) mustGossipUsage() bool {
	rejected := !g.accepted.Load() && time.Since(g.firstSample) >= usageGossipInterval
	return rejected || slices.ContainsFunc(g.members(), func(m cluster.Member) bool {
		return m.State == cluster.Alive && m.Offer.State < stateversion.Outcomes
	})
}

// observeHeartbeatResponse is called with the silent nodes that each response lists.
func (n *node) observeHeartbeatResponse(silent map[fsm.NodeID]time.Duration) {
	n.load.accepted.Store(true)
	n.dispatcher.ObserveSilence(silent)
}

// rounded returns the usage in a sample. It is rounded, so that small changes cause no gossip and keep the API's ETags.
func rounded(sample link.Load) cluster.Load {
	const memoryStep, diskStep = 32 << 20, 256 << 20
	return cluster.Load{
		CPU:    int64(math.Round(sample.CPU*10)) * 100,
		Memory: sample.Memory / memoryStep * memoryStep, Disk: sample.Disk / diskStep * diskStep,
	}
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
