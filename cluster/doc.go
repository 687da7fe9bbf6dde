// Package cluster provides membership, leader election and a replicated log. It owns the node's identity on disk,
// joining by token, the single TCP and UDP port for traffic between nodes, gossip (memberlist) and Raft. It does not
// depend on builds: the caller supplies the state machine as a Machine.
//
// Gossip reports which nodes are alive and their addresses, but is only a hint. Raft is authoritative. Gossip alone
// never changes the voter set. The leader does that, one change at a time, using the pure function decide in
// voters.go.
//
// # Invariants
//
//   - A node bootstraps a cluster only if its data directory is empty and it has no hosts to join, or if it has a
//     bootstrap token and all those hosts confirm that they have no cluster. It never does so after a timeout.
//   - Raft traffic is exchanged only with nodes that have presented a certificate of this cluster and sent their ID
//     and generation.
//   - A node that has met the log of a newer generation neither votes nor acknowledges a write.
//   - A node that took part in Raft and has lost its store refuses to start, because it no longer knows how it
//     voted.
//   - Calls of a function passed to WhileLeader never overlap.
//
// Start reading at Cluster (cluster.go), then identity.go, mux.go, gossip.go, raft.go, leader.go and voters.go.
package cluster
