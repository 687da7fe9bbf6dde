package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	// joinTimeout ends the benchmark if the cluster no longer accepts a node.
	joinTimeout = time.Minute
	// gossipSettleTime lets gossip spread the last change before the next phase is measured.
	gossipSettleTime = 10 * time.Second
)

// manyNodes grows a cluster to NODES nodes, one at a time, measures it while it is idle for SECONDS, and then kills its
// leader. All nodes have the default timeouts, and share this host's cores.
func manyNodes(ctx context.Context, b *bench) error {
	before := b.countElections()
	err := b.grow(ctx, envInt("NODES", 100))
	if err == nil {
		err = b.measureIdleNodes(ctx, time.Duration(envInt("SECONDS", 30))*time.Second)
	}
	// These three also describe a failed run.
	printMetric("nodes", float64(len(b.cluster.Nodes)))
	printMetric("elections", float64(b.countElections()-before))
	printMetric("false_deaths", float64(b.countFalseDeaths()))
	if err != nil {
		return err
	}
	return b.measureReconnect(ctx)
}

// grow adds nodes until the cluster has the given number. A node has joined when the leader has registered it.
func (b *bench) grow(ctx context.Context, nodes int) error {
	start, before := time.Now(), b.countElections()
	var joins []float64
	for len(b.cluster.Nodes) < nodes {
		launched := time.Now()
		if err := b.addNode(ctx); err != nil {
			return err
		}
		joins = append(joins, milliseconds(time.Since(launched)))
		if n := len(b.cluster.Nodes); n%10 == 0 {
			logf("%d nodes after %.0f s, %d elections", n, time.Since(start).Seconds(), b.countElections()-before)
		}
	}
	printMetric("grow_s", time.Since(start).Seconds())
	printMetric("join_p50_ms", percentile(joins, 50))
	printMetric("join_max_ms", percentile(joins, 100))
	return nil
}

func (b *bench) addNode(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	n, err := b.cluster.Add(ctx)
	if err != nil {
		return err
	}
	return testcluster.Await(ctx, n.Name+" to register", func(ctx context.Context) (bool, error) {
		nodes, err := b.client.Nodes(ctx)
		return slices.ContainsFunc(nodes, func(v api.Node) bool { return v.ID == n.ID && v.Executor != "" }), err
	})
}

// measureIdleNodes prints the CPU and memory usage of the leader, and the median of all nodes. Only five nodes vote, so
// the median is that of a node without the Raft log.
func (b *bench) measureIdleNodes(ctx context.Context, period time.Duration) error {
	usage, err := b.idleUsage(ctx, gossipSettleTime, period)
	if err != nil {
		return err
	}
	leader, err := b.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	var cpu, rss, anon []float64
	var totalCPU float64
	for _, u := range usage {
		cpu, rss, anon = append(cpu, u.cpuPercent), append(rss, u.rssMB), append(anon, u.anonMB)
		totalCPU += u.cpuPercent
	}
	ofLeader := usage[slices.Index(b.cluster.Nodes, leader)]
	printMetric("leader_cpu_pct", ofLeader.cpuPercent)
	printMetric("leader_rss_mb", ofLeader.rssMB)
	printMetric("leader_anon_mb", ofLeader.anonMB)
	printMetric("node_cpu_pct", percentile(cpu, 50))
	printMetric("node_rss_mb", percentile(rss, 50))
	printMetric("node_anon_mb", percentile(anon, 50))
	printMetric("total_cpu_pct", totalCPU)
	return nil
}

// measureReconnect kills the leader, and waits until the API shows the usage of all other nodes again. That comes from
// their heartbeats to the new leader, and the API caches it for a second.
func (b *bench) measureReconnect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	old, err := b.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	before, start := b.countElections(), time.Now()
	if err := old.Kill(); err != nil {
		return err
	}
	err = testcluster.Await(ctx, "all nodes to reach a new leader", func(ctx context.Context) (bool, error) {
		nodes, err := b.client.Nodes(ctx)
		if err != nil {
			return false, err
		}
		// A response that has the usage of the old leader is from before the failover.
		wrong := slices.DeleteFunc(nodes, func(n api.Node) bool { return (n.Used == nil) == (n.ID == old.ID) })
		return len(wrong) == 0, fmt.Errorf("the usage of %d nodes is missing or old", len(wrong))
	})
	if err != nil {
		return err
	}
	printMetric("reconnect_s", time.Since(start).Seconds())
	if !backoff.Sleep(ctx, gossipSettleTime) {
		return ctx.Err()
	}
	printMetric("failover_elections", float64(b.countElections()-before))
	return nil
}

// countFalseDeaths returns how often gossip has told a node that another is dead. No node may have been stopped yet.
func (b *bench) countFalseDeaths() (n int) {
	for _, node := range b.cluster.Nodes {
		n += strings.Count(node.Log(), "member is dead")
	}
	return n
}
