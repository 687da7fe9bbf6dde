// Package mend re-replicates the blobs of a replicated state after a node is lost. It moves no data; the nodes do that
// at its request.
//
// The package is a released interface to the planner and the repair loop of internal/storage/replication, which nodes
// use directly.
package mend
