package mend

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
)

// ErrNotHeld is returned by Config.Ask when the source node has evicted the blob.
var ErrNotHeld = errors.New("the node no longer has the blob")

// Config configures a Repairer.
type Config struct {
	State   func() *fsm.State
	Members Members
	// Ask tells the node t.From to copy a blob to t.To.
	Ask func(ctx context.Context, t Task) error
	// Bucket returns the bucket's holder ID and the nodes that can currently upload to it. It is nil if there is no
	// bucket.
	Bucket func() (bucket fsm.NodeID, uploaders []fsm.NodeID)
	// Propose records the new holders in the replicated state.
	Propose func(ctx context.Context, commands []fsm.Command) error
	// Patience is how long a holder may be down before its blobs are re-replicated. Default: 10 min.
	Patience time.Duration
	// Every is the interval between checks of the state. A membership change also triggers a check. Default: 1 min.
	Every time.Duration
	Log   *slog.Logger
}

// Members reports the cluster's membership.
type Members interface {
	// Watch returns the live nodes, the nodes that have left permanently, and a channel that is closed on the next
	// change.
	Watch() (alive, left []fsm.NodeID, changed <-chan struct{})
	// Full returns the nodes whose disks are full.
	Full() []fsm.NodeID
}

// Repairer runs on the leader and re-replicates blobs that have too few holders.
type Repairer struct {
	cfg       Config
	downSince map[fsm.NodeID]time.Time // when each holder was first seen down
	evicted   map[MissingReplica]bool  // blobs that a holder has evicted; not requested again
	failed    map[MissingReplica]int   // failed copies, by blob and destination
}

// New returns a Repairer. It inherits no observations from earlier leaders.
func New(cfg Config) *Repairer {
	cfg.Patience = cmp.Or(cfg.Patience, 10*time.Minute)
	cfg.Every = cmp.Or(cfg.Every, time.Minute)
	return &Repairer{cfg: cfg, downSince: make(map[fsm.NodeID]time.Time), evicted: make(map[MissingReplica]bool),
		failed: make(map[MissingReplica]int)}
}

// maxConcurrentCopies limits the copies in progress. The nodes limit the bandwidth themselves.
const maxConcurrentCopies = 4

// Run repairs blobs until ctx is done. ctx must end when leadership is lost.
func (r *Repairer) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		members := r.membership()
		s := r.cfg.State()
		r.trackAbsent(absentHolders(s, members.Alive), members.left, time.Now())
		view := members.ClusterView
		view.Away, view.Lacking, view.Failed = r.downSince, r.evicted, r.failed
		tasks := Plan(s, view, r.cfg.Patience, time.Now())
		if evictedBefore := len(r.evicted); r.runTasks(ctx, tasks) && len(r.evicted) > evictedBefore {
			continue // another holder may have the evicted blob
		}
		r.wait(ctx, members, len(tasks) == 0)
	}
	return nil
}

// membership is the part of the gossip state that affects repair.
type membership struct {
	ClusterView
	left    []fsm.NodeID
	changed <-chan struct{}
}

func (r *Repairer) membership() (members membership) {
	members.Alive, members.left, members.changed = r.cfg.Members.Watch()
	members.Full = r.cfg.Members.Full()
	if r.cfg.Bucket != nil {
		members.Bucket, members.Uploaders = r.cfg.Bucket()
	}
	return members
}

func (m membership) equal(other membership) bool {
	return slices.Equal(m.Alive, other.Alive) && slices.Equal(m.left, other.left) && slices.Equal(m.Full, other.Full) &&
		slices.Equal(m.Uploaders, other.Uploaders)
}

// wait returns when the next check is due. If healthy is set (no replica was missing), only a change of membership
// ends the wait early, because a check scans all builds and most gossip updates only report load. Otherwise any
// gossip update ends it.
func (r *Repairer) wait(ctx context.Context, previous membership, healthy bool) {
	ctx, cancel := context.WithTimeout(ctx, r.nextCheck(time.Now()))
	defer cancel()
	for current := previous; current.equal(previous); current = r.membership() {
		select {
		case <-ctx.Done():
			return
		case <-current.changed:
		}
		if !healthy {
			return
		}
	}
}

// nextCheck returns the time until the next periodic check, or until a holder has been down for Config.Patience.
func (r *Repairer) nextCheck(now time.Time) time.Duration {
	next := r.cfg.Every
	for _, at := range r.downSince {
		if remaining := at.Add(r.cfg.Patience).Sub(now); remaining > 0 {
			next = min(next, remaining)
		}
	}
	return next
}

// trackAbsent records since when each holder has been down. A holder that this leader has never seen gets the full
// timeout too, because after a restart of all nodes gossip initially knows only one.
func (r *Repairer) trackAbsent(absent map[fsm.NodeID]bool, left []fsm.NodeID, now time.Time) {
	previous := r.downSince
	r.downSince = make(map[fsm.NodeID]time.Time, len(absent))
	for id := range absent {
		if slices.Contains(left, id) {
			continue
		}
		r.downSince[id] = now
		if at, ok := previous[id]; ok {
			r.downSince[id] = at
		}
	}
}

// runTasks makes the missing copies in batches, and records each batch in one proposal. It returns false if a
// proposal fails.
func (r *Repairer) runTasks(ctx context.Context, tasks []Task) bool {
	results := make(map[transfer]*error)
	for len(tasks) > 0 && ctx.Err() == nil {
		batch := tasks[:min(len(tasks), 64)]
		tasks = tasks[len(batch):]
		if done := r.copyBatch(ctx, batch, results); len(done) > 0 {
			if err := r.cfg.Propose(ctx, done); err != nil && ctx.Err() == nil {
				r.cfg.Log.Warn("cannot record re-replicated blobs", "blobs", len(done), "error", err)
				return false
			}
		}
	}
	return true
}

// transfer identifies a copy. Tasks share one if their builds share a blob, such as the base of many pushes.
type transfer struct {
	kind     fsm.BlobKind
	digest   string
	from, to fsm.NodeID
}

func (t *Task) transfer() transfer { return transfer{t.Ref.Kind, t.Blob.Digest, t.From, t.To} }

// copyBatch makes the copies that are not yet in results, and returns the commands that record the batch's new holders.
func (r *Repairer) copyBatch(ctx context.Context, batch []Task, results map[transfer]*error) (done []fsm.Command) {
	var g errgroup.Group
	g.SetLimit(maxConcurrentCopies)
	for _, t := range batch {
		if results[t.transfer()] == nil {
			result := new(error)
			results[t.transfer()] = result
			g.Go(func() error {
				*result = r.cfg.Ask(ctx, t)
				return nil
			})
		}
	}
	_ = g.Wait() // errors are collected in results
	for i := range batch {
		t := &batch[i]
		switch err := *results[t.transfer()]; {
		case err == nil:
			r.cfg.Log.Info("blob replicated", "kind", t.Ref.Kind, "digest", t.Blob.Digest, "from", t.From, "to", t.To)
			delete(r.evicted, MissingReplica{t.Ref, t.Blob.Digest, t.To})
			delete(r.failed, MissingReplica{t.Ref, t.Blob.Digest, t.To})
			done = append(done, fsm.Command{RehomeBlob: &fsm.SetBlobHolders{Ref: t.Ref, Digest: t.Blob.Digest, Holders: t.Holders()}})
		case errors.Is(err, ErrNotHeld):
			r.evicted[MissingReplica{t.Ref, t.Blob.Digest, t.From}] = true
		case ctx.Err() == nil:
			r.failed[MissingReplica{t.Ref, t.Blob.Digest, t.To}]++
			r.cfg.Log.Warn("cannot replicate a blob; will retry", "kind", t.Ref.Kind, "digest", t.Blob.Digest,
				"from", t.From, "to", t.To, "error", err)
		}
	}
	return done
}
