// Package meter exports a node's and the cluster's metrics to Prometheus. It owns the metric names. The values are
// either reported by other packages or read from them on each scrape.
//
// Invariant: each build event is counted once in the whole cluster, by the leader of the term in which its Raft log
// entry was written. The sum over all nodes is therefore the cluster's total.
//
// Start reading at Meter.
package meter
