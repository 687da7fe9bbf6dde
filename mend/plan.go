package mend

import (
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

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

// Task is one copy to make.
type Task struct {
	Ref      fsm.BlobRef
	Blob     fsm.Blob
	From, To fsm.NodeID
	planned  replication.Task // has the other live holders
}

func newTask(t replication.Task) Task { return Task{t.Ref, t.Blob, t.From, t.To, t} }

// Holders returns the blob's holders after the task is done.
func (t *Task) Holders() []fsm.NodeID {
	planned := t.planned
	planned.From, planned.To = t.From, t.To
	return planned.Holders()
}

// Plan returns the copies to make now, for the blobs that have a live holder but too few replicas. A holder that has
// been down for less than timeout still counts, because it may return.
func Plan(s *fsm.State, view ClusterView, timeout time.Duration, now time.Time) (tasks []Task) {
	p := replication.Planner{
		Alive: view.Alive, Full: view.Full, Bucket: view.Bucket, Uploaders: view.Uploaders,
		Lacking: byReplica(view.Lacking), Failures: byReplica(view.Failed),
		MayReturn: func(id fsm.NodeID) bool {
			since, away := view.Away[id]
			return away && now.Sub(since) < timeout
		},
	}
	for f := range replication.StateFiles(s) {
		if t, ok := p.Next(f); ok {
			tasks = append(tasks, newTask(t))
		}
	}
	return tasks
}

func byReplica[V bool | int](values map[MissingReplica]V) map[replication.Replica]V {
	out := make(map[replication.Replica]V, len(values))
	for r, v := range values {
		out[replication.Replica{Store: r.Ref.Kind.Store(), Digest: r.Digest, Node: r.Node}] = v
	}
	return out
}
