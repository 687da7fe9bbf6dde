// Package copies replicates job logs, so that they survive the loss of the host that wrote them. While an attempt
// runs, its node sends new output to a second node within a second. When the attempt ends, Sync makes the rest
// durable there before the result is reported. The log is then sealed: it is compressed, named by its SHA-256,
// stored on both nodes and registered in the replicated state.
//
// The log format belongs to package joblog, the store of sealed logs to package blob, and serving logs to readers to
// package api.
//
// Invariants: a replica is a prefix of its log, except for holes after a power loss. It is checked for those when it
// is synced and when it is sealed. The original file is deleted only after the state lists the holders of the sealed
// log. If a log's node dies, the node with the replica seals it. If the node then returns with a longer log, that one
// replaces it.
//
// Start reading at Replicator.Run. ReplicaStore is the receiving side.
package copies
