// Package history stores the finished builds that have left the replicated state, and answers queries about them.
//
// The leader writes builds to an immutable file, a segment, and copies it to other nodes. Only then does it propose
// the entry that adds the segment to the state's fsm.Manifest and removes the builds from the state. Each segment
// contains its own index, so a node has nothing to rebuild: it verifies what it reads, and fetches a damaged file again.
//
// Invariant: at every index of the Raft log, a build is either in the state or not deleted in exactly one segment.
// A [View] of a state therefore gives the same answers on every node.
//
// Start reading at [View]. The files are:
//
//	format.go     the layout of a segment
//	writer.go     writing a segment and its index
//	store.go      a node's segment files, and fetching missing ones
//	view.go       reading builds by ID, by key and by position
//	query.go      filters, and iteration over many segments
//	cursor.go     applying a filter to one segment
//	branch.go     which build is the status of a branch
//	retries.go    finding the retries of a build
//	stats.go      statistics by repository
//	blobs.go      the logs and artifacts of archived builds
//	archiver.go   the leader's loop, and archiving
//	compact.go    merging and rewriting segments
//	retention.go  which builds expire
//	recall.go     returning builds to the state for commands that depend on them
//	sync.go       every node's loop: fetching, verifying and deleting files
//	lost.go       the check before an admin deletes lost segments
//	backup.go     segments in backups
package history
