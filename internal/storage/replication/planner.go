// Package replication decides whether a file has enough copies, and where the next one goes. Repair, `leave`,
// `nodes rm`, `status` and `doctor` all ask its [Planner]. It moves no data and does no I/O; package storage does that.
//
// Invariant: a file is safe if it is in a bucket or on two live nodes. A node that is down counts as a holder only for
// the decision whether to make another copy.
//
// Start reading at [Planner]. [Repairer] is the leader's loop around it.
package replication

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// Copies is the number of nodes that should hold each file, if the cluster has that many.
const Copies = 2

// Segment is the kind of a history segment. The state records no holders for it.
const Segment fsm.BlobKind = "segment"

// BelongsInBucket reports whether files of a kind are stored in the bucket, if there is one.
func BelongsInBucket(kind fsm.BlobKind) bool { return kind != fsm.BlobBundle && kind != Segment }

// Level says how well a file is protected now.
type Level int

// The levels, from worst to best.
const (
	Lost        Level = iota // no holder remains
	Unreachable              // its holders are down, and may return
	Single                   // one live node has it
	Safe                     // it survives the loss of any one node
)

// File is a blob and the place that refers to it.
type File struct {
	Ref fsm.BlobRef
	fsm.Blob
	// Sources are the holders that are known to have the file. If it is nil, any live holder may have it.
	Sources []fsm.NodeID
}

// Replica identifies a file on one node.
type Replica struct {
	Store  fsm.BlobKind
	Digest string
	Node   fsm.NodeID
}

// On returns the file's replica on a node.
func (f File) On(node fsm.NodeID) Replica { return Replica{f.Ref.Kind.Store(), f.Digest, node} }

// Task is one copy to make.
type Task struct {
	Ref         fsm.BlobRef
	Blob        fsm.Blob
	From, To    fsm.NodeID
	liveHolders []fsm.NodeID // includes From
}

// Holders returns the file's holders after the task is done. A file in the bucket needs no second node, and the
// uploader may evict it.
func (t *Task) Holders() []fsm.NodeID {
	if t.To.IsBucket() {
		return []fsm.NodeID{t.From, t.To}
	}
	return append(slices.Clone(t.liveHolders), t.To)
}

// Planner is a view of the cluster. Only Alive is required. It is not safe for concurrent use.
type Planner struct {
	Alive []fsm.NodeID
	// MayReturn reports whether a holder that is not alive is expected back.
	MayReturn func(fsm.NodeID) bool
	// Full lists the live nodes that accept no copies.
	Full []fsm.NodeID
	// Room is the free space of each node in bytes, if that is known. Destination subtracts from it.
	Room map[fsm.NodeID]int64
	// Bucket is the holder ID of the cluster's bucket. Uploaders are the live nodes that can upload to it now.
	Bucket    fsm.NodeID
	Uploaders []fsm.NodeID
	// Lacking lists the recorded holders that turned out not to have the file.
	Lacking map[Replica]bool
	// Failures counts the failed copies to each node. If MaxFailures is not 0, a node with that many is not tried again.
	Failures    map[Replica]int
	MaxFailures int

	alive map[fsm.NodeID]bool
}

func (p *Planner) isAlive(id fsm.NodeID) bool {
	if p.alive == nil {
		p.alive = make(map[fsm.NodeID]bool, len(p.Alive))
		for _, id := range p.Alive {
			p.alive[id] = true
		}
	}
	return p.alive[id]
}

// count returns the numbers of holders that are alive and that may return.
func (p *Planner) count(holders []fsm.NodeID) (live, away int) {
	for _, id := range holders {
		switch {
		case id.IsBucket():
		case p.isAlive(id):
			live++
		case p.MayReturn != nil && p.MayReturn(id):
			away++
		}
	}
	return live, away
}

// IsGone reports whether a holder is a node that is neither alive nor expected back.
func (p *Planner) IsGone(holder fsm.NodeID) bool {
	live, away := p.count([]fsm.NodeID{holder})
	return live+away == 0 && !holder.IsBucket()
}

// Target describes the copies that each file should have. While it stays the same, a file that needs no copy needs none
// until one of its holders is gone.
type Target struct {
	nodes  int
	bucket bool
}

// Target returns the target for the present members.
func (p *Planner) Target() Target { return Target{min(Copies, len(p.Alive)), len(p.Uploaders) > 0} }

// Level returns the level of a file with the given holders.
func (p *Planner) Level(holders []fsm.NodeID) Level {
	switch live, away := p.count(holders); {
	case live >= Copies || slices.ContainsFunc(holders, fsm.NodeID.IsBucket):
		return Safe
	case live > 0:
		return Single
	case away > 0:
		return Unreachable
	}
	return Lost
}

// Unsafe reports whether a file with the given holders would not survive the loss of a node, or is already unavailable.
func (p *Planner) Unsafe(holders []fsm.NodeID) bool { return p.Level(holders) != Safe }

// NeedsCopy reports whether a file with the given holders may need a copy on another node or in the bucket.
func (p *Planner) NeedsCopy(holders []fsm.NodeID) bool {
	return p.needsNode(holders) || p.Target().bucket && !slices.Contains(holders, p.Bucket)
}

func (p *Planner) needsNode(holders []fsm.NodeID) bool {
	live, away := p.count(holders)
	return live+away < p.Target().nodes && !slices.ContainsFunc(holders, fsm.NodeID.IsBucket)
}

// Next returns the copy to make of a file, if it needs one and a live node can supply it. A file that belongs in the
// bucket is uploaded. While none of its holders can upload, it is replicated between nodes.
func (p *Planner) Next(f File) (Task, bool) {
	if len(p.Lacking) > 0 {
		f.Holders = keep(f.Holders, func(id fsm.NodeID) bool { return !p.Lacking[f.On(id)] })
	}
	if !p.NeedsCopy(f.Holders) {
		return Task{}, false
	}
	live := keep(f.Holders, p.isAlive)
	sources := keep(live, func(id fsm.NodeID) bool { return f.Sources == nil || slices.Contains(f.Sources, id) })
	uploaders := keep(sources, func(id fsm.NodeID) bool { return slices.Contains(p.Uploaders, id) })
	task := Task{Ref: f.Ref, Blob: f.Blob, liveHolders: live}
	switch {
	case len(uploaders) > 0 && BelongsInBucket(f.Ref.Kind):
		task.From, task.To = uploaders[0], p.Bucket
	case len(sources) > 0 && p.needsNode(f.Holders):
		task.From, task.To = sources[0], p.Destination(f)
	}
	return task, task.To != ""
}

// Located returns f with the result of asking the live nodes for it. If some node has it, a recorded holder counts even
// without the file, because it fetches the file again itself if it has space. A recorded holder that is in silent did
// not answer, and always counts.
func (p *Planner) Located(f File, found, silent []fsm.NodeID) File {
	f.Sources = append([]fsm.NodeID{}, found...)
	f.Holders = append(keep(f.Holders, func(id fsm.NodeID) bool {
		return !slices.Contains(found, id) && (len(found) > 0 || !p.isAlive(id) || slices.Contains(silent, id))
	}), found...)
	return f
}

// Destination returns the node that should get the next copy of a file, or "" if none can take it. It prefers the
// fewest failures, and then the highest rank for the digest.
func (p *Planner) Destination(f File) fsm.NodeID {
	size := blob.DiskUsage(f.Size)
	candidates := keep(fsm.Rank(f.Digest, p.Alive), func(id fsm.NodeID) bool {
		fits := !slices.Contains(p.Full, id) && (p.Room == nil || p.Room[id] >= size)
		givenUp := p.MaxFailures > 0 && p.Failures[f.On(id)] >= p.MaxFailures
		return fits && !givenUp && !slices.Contains(f.Holders, id)
	})
	if len(candidates) == 0 {
		return ""
	}
	to := slices.MinFunc(candidates, func(a, b fsm.NodeID) int {
		return cmp.Compare(p.Failures[f.On(a)], p.Failures[f.On(b)])
	})
	if p.Room != nil {
		p.Room[to] -= size
	}
	return to
}

// AfterMove returns a file's holders after the node from has left. confirmed are the holders that are known to have
// the file; at most [Copies] of them are needed.
func AfterMove(recorded []fsm.NodeID, from fsm.NodeID, confirmed []fsm.NodeID) []fsm.NodeID {
	holders := keep(recorded, func(id fsm.NodeID) bool { return id != from })
	missing := keep(confirmed, func(id fsm.NodeID) bool { return !slices.Contains(holders, id) })
	listed := len(confirmed) - len(missing)
	return append(holders, missing[:min(len(missing), max(0, Copies-listed))]...)
}

// keep returns a new slice of the nodes that match.
func keep(nodes []fsm.NodeID, match func(fsm.NodeID) bool) []fsm.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id fsm.NodeID) bool { return !match(id) })
}

// maxExamples is the number of files of each count that a Census names.
const maxExamples = 3

// Census counts files by their level. It omits caches and checkpoints, which jobs can rebuild.
type Census struct {
	Single, Unavailable int
	// SingleRefs and UnavailableRefs are the first few files of each count.
	SingleRefs, UnavailableRefs []fsm.BlobRef
	// Err is the reason why some files were not counted, or nil.
	Err error
}

// Add counts a file.
func (c *Census) Add(ref fsm.BlobRef, level Level) {
	add := func(count *int, examples *[]fsm.BlobRef) {
		*count++
		if len(*examples) < maxExamples {
			*examples = append(*examples, ref)
		}
	}
	switch level {
	case Single:
		add(&c.Single, &c.SingleRefs)
	case Unreachable, Lost:
		add(&c.Unavailable, &c.UnavailableRefs)
	}
}
