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
func (m *Repairer) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		members := m.membership()
		s := m.cfg.State()
		m.trackAbsent(absent(s, members.Alive), members.left, time.Now())
		view := members.ClusterView
		view.Away, view.Lacking, view.Failed = m.downSince, m.evicted, m.failed
		tasks := Plan(s, view, m.cfg.Patience, time.Now())
		if lacking := len(m.evicted); m.runTasks(ctx, tasks) && len(m.evicted) > lacking {
			continue // another holder may have the evicted blob
		}
		m.wait(ctx, members, len(tasks) == 0)
	}
	return nil
}

// membership is the part of the gossip state that affects repair.
type membership struct {
	ClusterView
	left    []fsm.NodeID
	changed <-chan struct{}
}

func (m *Repairer) membership() (c membership) {
	c.Alive, c.left, c.changed = m.cfg.Members.Watch()
	c.Full = m.cfg.Members.Full()
	if m.cfg.Bucket != nil {
		c.Bucket, c.Uploaders = m.cfg.Bucket()
	}
	return c
}

func (c membership) equal(o membership) bool {
	return slices.Equal(c.Alive, o.Alive) && slices.Equal(c.left, o.left) && slices.Equal(c.Full, o.Full) &&
		slices.Equal(c.Uploaders, o.Uploaders)
}

// wait returns when the next check is due. A check scans all builds, and most gossip updates only report load, so if
// healthy is set (nothing was missing), only a change of membership ends the wait early.
func (m *Repairer) wait(ctx context.Context, previous membership, healthy bool) {
	ctx, cancel := context.WithTimeout(ctx, m.nextCheck(time.Now()))
	defer cancel()
	for current := previous; current.equal(previous); current = m.membership() {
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
func (m *Repairer) nextCheck(now time.Time) time.Duration {
	next := m.cfg.Every
	for _, at := range m.downSince {
		if remaining := at.Add(m.cfg.Patience).Sub(now); remaining > 0 {
			next = min(next, remaining)
		}
	}
	return next
}

// trackAbsent records since when each holder has been down. A holder that this leader has never seen gets the full
// timeout too, because after a restart of all nodes gossip initially knows only one.
func (m *Repairer) trackAbsent(absent map[fsm.NodeID]bool, left []fsm.NodeID, now time.Time) {
	previous := m.downSince
	m.downSince = make(map[fsm.NodeID]time.Time, len(absent))
	for id := range absent {
		if slices.Contains(left, id) {
			continue
		}
		m.downSince[id] = now
		if at, ok := previous[id]; ok {
			m.downSince[id] = at
		}
	}
}

// runTasks makes the missing copies in batches, and records each batch in one proposal. It returns false if a
// proposal fails.
func (m *Repairer) runTasks(ctx context.Context, tasks []Task) bool {
	for len(tasks) > 0 && ctx.Err() == nil {
		batch := tasks[:min(len(tasks), 64)]
		tasks = tasks[len(batch):]
		if done := m.copyBatch(ctx, batch); len(done) > 0 {
			if err := m.cfg.Propose(ctx, done); err != nil && ctx.Err() == nil {
				m.cfg.Log.Warn("cannot record re-replicated blobs", "blobs", len(done), "error", err)
				return false
			}
		}
	}
	return true
}

func (m *Repairer) copyBatch(ctx context.Context, batch []Task) (done []fsm.Command) {
	errs := make([]error, len(batch))
	var g errgroup.Group
	g.SetLimit(maxConcurrentCopies)
	for i := range batch {
		g.Go(func() error {
			errs[i] = m.cfg.Ask(ctx, batch[i])
			return nil
		})
	}
	_ = g.Wait() // errors are collected in errs
	for i := range batch {
		t := &batch[i]
		switch {
		case errs[i] == nil:
			m.cfg.Log.Info("blob replicated", "kind", t.Ref.Kind, "digest", t.Blob.Digest, "from", t.From, "to", t.To)
			delete(m.evicted, MissingReplica{t.Ref, t.Blob.Digest, t.To})
			delete(m.failed, MissingReplica{t.Ref, t.Blob.Digest, t.To})
			done = append(done, fsm.Command{RehomeBlob: &fsm.SetBlobHolders{Ref: t.Ref, Digest: t.Blob.Digest, Holders: t.Holders()}})
		case errors.Is(errs[i], ErrNotHeld):
			m.evicted[MissingReplica{t.Ref, t.Blob.Digest, t.From}] = true
		case ctx.Err() == nil:
			m.failed[MissingReplica{t.Ref, t.Blob.Digest, t.To}]++
			m.cfg.Log.Warn("cannot replicate a blob; will retry", "kind", t.Ref.Kind, "digest", t.Blob.Digest,
				"from", t.From, "to", t.To, "error", errs[i])
		}
	}
	return done
}
