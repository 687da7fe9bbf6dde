package mend

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// copies is how many nodes are to hold each blob, where there are as many.
const replicationFactor = 2

// Sight is who is there.
type ClusterView struct {
	Alive []fsm.NodeID
	// Away says since when a node that is said to hold something is not there. One that
	// has left for good is in neither.
	Away map[fsm.NodeID]time.Time
	// Bucket is where blobs belong besides those that people pushed; empty for none. Then
	// Uploaders are those of Alive that can put them there now.
	Bucket    fsm.NodeID
	Uploaders []fsm.NodeID
	// Lacking are nodes that have been asked for what they are said to hold, and have it
	// no more.
	Lacking map[MissingReplica]bool
	// Full are those of Alive whose disks have no room for a copy.
	Full []fsm.NodeID
	// Failed counts how often a node could not be given a blob.
	Failed map[MissingReplica]int
}

// Lack is a blob that a node does not have, or not any more.
type MissingReplica struct {
	Ref    fsm.BlobRef
	Digest string
	Node   fsm.NodeID
}

// absent are the holders that are not among those who are there.
func absent(s *fsm.State, alive []fsm.NodeID) map[fsm.NodeID]bool {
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

// Task is one copy to be made.
type Task struct {
	Ref         fsm.BlobRef
	Blob        fsm.Blob
	From, To    fsm.NodeID
	liveHolders []fsm.NodeID // those that are there, From among them
}

// Holders are who has the blob once the task is done. What is in the bucket needs no
// second node: the one that gave it may drop it.
func (t *Task) Holders() []fsm.NodeID {
	if t.To.IsBucket() {
		return []fsm.NodeID{t.From, t.To}
	}
	return append(slices.Clone(t.liveHolders), t.To)
}

// Plan lists the copies that are missing now: of blobs that somebody who is there
// holds, and too few others. A holder that has been away for less than patience counts:
// it may come back with what it has. What nobody has who is there can't be helped. What
// is on nodes and belongs in the bucket is to be put there; while nobody can, it is kept
// on nodes as if there were none.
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
			if from, ok := uploader(live, view.Uploaders); ok {
				tasks = append(tasks, Task{Ref: ref, Blob: b, From: from, To: view.Bucket, liveHolders: live})
				continue
			}
		}
		if replicas >= want || slices.ContainsFunc(b.Holders, fsm.NodeID.IsBucket) {
			continue
		}
		if to, ok := view.target(ref, b.Digest, live); ok {
			tasks = append(tasks, Task{Ref: ref, Blob: b, From: live[0], To: to, liveHolders: live})
		}
	}
	return tasks
}

// target is who is to be given a blob: of those that have room and not the blob the first in
// its rank, but for those where that has failed more often.
func (view *ClusterView) target(ref fsm.BlobRef, digest string, live []fsm.NodeID) (fsm.NodeID, bool) {
	others := slices.DeleteFunc(fsm.Rank(digest, view.Alive), func(id fsm.NodeID) bool { return slices.Contains(live, id) || slices.Contains(view.Full, id) })
	if len(others) == 0 {
		return "", false
	}
	return slices.MinFunc(others, func(a, b fsm.NodeID) int {
		return cmp.Compare(view.Failed[MissingReplica{ref, digest, a}], view.Failed[MissingReplica{ref, digest, b}])
	}), true
}

// uploader is the first of those that hold a blob that can put it into the bucket.
func uploader(live, uploaders []fsm.NodeID) (fsm.NodeID, bool) {
	i := slices.IndexFunc(live, func(id fsm.NodeID) bool { return slices.Contains(uploaders, id) })
	if i < 0 {
		return "", false
	}
	return live[i], true
}
