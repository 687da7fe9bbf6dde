package mend

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// replicationFactor is the number of nodes that should hold each blob, if the cluster has that many.
const replicationFactor = 2

// ClusterView is the leader's view of the nodes, as input to Plan.
type ClusterView struct {
	Alive []fsm.NodeID
	// Away records since when each absent holder has been down. A node that has left permanently is in neither Alive
	// nor Away.
	Away map[fsm.NodeID]time.Time
	// Bucket is the holder ID of the bucket, or empty if there is none. All blobs except pushed bundles belong
	// there. Uploaders are the live nodes that can currently upload to it.
	Bucket    fsm.NodeID
	Uploaders []fsm.NodeID
	// Lacking lists the recorded holders that turned out not to have the blob.
	Lacking map[MissingReplica]bool
	// Full lists the live nodes whose disks are full.
	Full []fsm.NodeID
	// Failed counts the failed attempts to copy a blob to a node.
	Failed map[MissingReplica]int
}

// MissingReplica identifies a blob and a node that does not have it.
type MissingReplica struct {
	Ref    fsm.BlobRef
	Digest string
	Node   fsm.NodeID
}

// absentHolders returns the holders that are not alive.
func absentHolders(s *fsm.State, alive []fsm.NodeID) map[fsm.NodeID]bool {
	out := make(map[fsm.NodeID]bool)
	for _, b := range s.Blobs() {
		for _, id := range b.Holders {
			if !id.IsBucket() && !slices.Contains(alive, id) {
				out[id] = true
			}
		}
	}
	return out
}

// Task is one copy to make.
type Task struct {
	Ref         fsm.BlobRef
	Blob        fsm.Blob
	From, To    fsm.NodeID
	liveHolders []fsm.NodeID // includes From
}

// Holders returns the blob's holders after the task is done. A blob in the bucket needs no second node, and the
// uploader may evict it.
func (t *Task) Holders() []fsm.NodeID {
	if t.To.IsBucket() {
		return []fsm.NodeID{t.From, t.To}
	}
	return append(slices.Clone(t.liveHolders), t.To)
}

// Plan returns the copies to make now, for the blobs that have a live holder but too few replicas. A holder that has
// been down for less than timeout still counts, because it may return. A blob with no live holder cannot be
// repaired. A blob that belongs in the bucket is uploaded; while none of its holders can upload, it is replicated
// between nodes as if there were no bucket.
func Plan(s *fsm.State, view ClusterView, timeout time.Duration, now time.Time) []Task {
	want := min(replicationFactor, len(view.Alive))
	alive := make(map[fsm.NodeID]bool, len(view.Alive))
	for _, id := range view.Alive {
		alive[id] = true
	}
	var tasks []Task
	for ref, b := range s.Blobs() {
		var live []fsm.NodeID
		replicas := 0
		for _, id := range b.Holders {
			since, away := view.Away[id]
			switch {
			case view.Lacking[MissingReplica{ref, b.Digest, id}]:
			case alive[id]:
				live = append(live, id)
				replicas++
			case away && now.Sub(since) < timeout:
				replicas++
			}
		}
		if len(live) == 0 {
			continue
		}
		if view.Bucket != "" && ref.Kind != fsm.BlobBundle && !slices.Contains(b.Holders, view.Bucket) {
			if from, ok := pickUploader(live, view.Uploaders); ok {
				tasks = append(tasks, Task{Ref: ref, Blob: b, From: from, To: view.Bucket, liveHolders: live})
				continue
			}
		}
		if replicas >= want || slices.ContainsFunc(b.Holders, fsm.NodeID.IsBucket) {
			continue
		}
		if to, ok := view.pickDestination(ref, b.Digest, live); ok {
			tasks = append(tasks, Task{Ref: ref, Blob: b, From: live[0], To: to, liveHolders: live})
		}
	}
	return tasks
}

// pickDestination picks the destination of a copy among the live nodes that have space and lack the blob. It prefers
// the fewest failures, then the highest rank for the digest.
func (view *ClusterView) pickDestination(ref fsm.BlobRef, digest string, live []fsm.NodeID) (fsm.NodeID, bool) {
	others := slices.DeleteFunc(fsm.Rank(digest, view.Alive),
		func(id fsm.NodeID) bool { return slices.Contains(live, id) || slices.Contains(view.Full, id) })
	if len(others) == 0 {
		return "", false
	}
	return slices.MinFunc(others, func(a, b fsm.NodeID) int {
		return cmp.Compare(view.Failed[MissingReplica{ref, digest, a}], view.Failed[MissingReplica{ref, digest, b}])
	}), true
}

// pickUploader returns the first live holder that can upload to the bucket.
func pickUploader(live, uploaders []fsm.NodeID) (fsm.NodeID, bool) {
	i := slices.IndexFunc(live, func(id fsm.NodeID) bool { return slices.Contains(uploaders, id) })
	if i < 0 {
		return "", false
	}
	return live[i], true
}
