// Package copies replicates job logs, so that they survive the loss of the host that wrote them. While an attempt
// runs, its node sends new output to a second node within a second. When the attempt ends, the log is sealed: it is
// compressed, named by its SHA-256, stored on both nodes and registered in the replicated state.
//
// The log format belongs to package joblog, the store of sealed logs to package blob, and serving logs to readers to
// package api.
//
// Invariants: a replica is always a prefix of its log. The original file is deleted only after the state lists the
// holders of the sealed log. If a log's node dies, the node with the replica seals it.
//
// Start reading at Replicator.Run. ReplicaStore is the receiving side.
package copies
