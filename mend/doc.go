// Package mend re-replicates logs, artifacts and caches after a node is lost. The leader finds the blobs with too
// few holders in the replicated state, asks a live holder to copy each to another node, and records the new holders.
// If the cluster has a bucket, the leader also has nodes upload the blobs that are not in it, because they were
// created before it was configured or while it was down.
//
// This package moves no data; the nodes do that at its request. A node repairs its own corrupt blobs by fetching
// them again (package blob).
//
// Invariant: a node is recorded as a holder only if it has just received the blob, or was already a holder and is
// alive.
//
// Start reading at Plan, which makes the decisions.
package mend
