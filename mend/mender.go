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

// ErrNotHeld is returned by Ask when the node that is asked does not have the blob any
// more: it was evicted there.
var ErrNotHeld = errors.New("the node does not have it any more")

// Config is what a Mender works with.
type Config struct {
	State   func() *fsm.State
	Members Members
	// Ask has a node give a blob to another one.
	Ask func(ctx context.Context, t Task) error
	// Bucket is where blobs belong, and who can put them there now; nil where they stay on
	// nodes.
	Bucket func() (bucket fsm.NodeID, uploaders []fsm.NodeID)
	// Propose enters who holds blobs by now.
	Propose func(ctx context.Context, commands []fsm.Command) error
	// Patience is how long a holder may be away before its copies are made again;
	// default 10 min.
	Patience time.Duration
	// Every is the time between two looks at the state, besides those when a member
	// comes or goes; default 1 min.
	Every time.Duration
	Log   *slog.Logger
}

// Members is who is here.
type Members interface {
	// Watch lists the nodes that are there, those that have left for good, and a channel
	// that is closed with the next change.
	Watch() (alive, left []fsm.NodeID, changed <-chan struct{})
	// Full lists those whose disks have no room for more.
	Full() []fsm.NodeID
}

// Mender is the leader's: see the package.
type Repairer struct {
	cfg       Config
	downSince map[fsm.NodeID]time.Time // when a node was first seen away
	evicted   map[MissingReplica]bool  // what holders have evicted: they are not asked for it again
	failed    map[MissingReplica]int   // what could not be given to a node, and how often
}

// New makes a mender; it remembers nothing of what another leader has seen.
func New(cfg Config) *Repairer {
	cfg.Patience = cmp.Or(cfg.Patience, 10*time.Minute)
	cfg.Every = cmp.Or(cfg.Every, time.Minute)
	return &Repairer{cfg: cfg, downSince: make(map[fsm.NodeID]time.Time), evicted: make(map[MissingReplica]bool), failed: make(map[MissingReplica]int)}
}

// atATime bounds the copies that are being made at a time. How fast each is, the nodes
// themselves bound.
const maxConcurrentCopies = 4

// Run mends until ctx, which is the leadership's, ends.
func (m *Repairer) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		members := m.membership()
		s := m.cfg.State()
		m.trackAbsent(absent(s, members.Alive), members.left, time.Now())
		view := members.Sight
		view.Away, view.Lacking, view.Failed = m.downSince, m.evicted, m.failed
		tasks := Plan(s, view, m.cfg.Patience, time.Now())
		if lacking := len(m.evicted); m.runTasks(ctx, tasks) && len(m.evicted) > lacking {
			continue // another holder may have it
		}
		m.wait(ctx, members, len(tasks) == 0)
	}
	return nil
}

// company is what gossip says, as far as it bears on copies.
type membership struct {
	Sight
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
	return slices.Equal(c.Alive, o.Alive) && slices.Equal(c.left, o.left) && slices.Equal(c.Full, o.Full) && slices.Equal(c.Uploaders, o.Uploaders)
}

// wait returns when another look is due. A look goes through all builds, and most of what gossip
// tells is of load: where nothing was missing, that is no reason for one.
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

// next is how long nothing new is due: no holder's patience runs out.
func (m *Repairer) nextCheck(now time.Time) time.Duration {
	next := m.cfg.Every
	for _, at := range m.downSince {
		if remaining := at.Add(m.cfg.Patience).Sub(now); remaining > 0 {
			next = min(next, remaining)
		}
	}
	return next
}

// note keeps since when each holder has been away. What this leader has never seen it
// may see soon: after a restart of all, gossip knows of one node at first.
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

// round makes the copies that are missing, and enters each lot of them together; false
// where they could not be entered.
func (m *Repairer) runTasks(ctx context.Context, tasks []Task) bool {
	for len(tasks) > 0 && ctx.Err() == nil {
		batch := tasks[:min(len(tasks), 64)]
		tasks = tasks[len(batch):]
		if done := m.copyBatch(ctx, batch); len(done) > 0 {
			if err := m.cfg.Propose(ctx, done); err != nil && ctx.Err() == nil {
				m.cfg.Log.Warn("enter copies that were made again", "blobs", len(done), "error", err)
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
	_ = g.Wait() // each has its own
	for i := range batch {
		t := &batch[i]
		switch {
		case errs[i] == nil:
			m.cfg.Log.Info("a copy was made", "kind", t.Ref.Kind, "digest", t.Blob.Digest, "from", t.From, "to", t.To)
			delete(m.evicted, MissingReplica{t.Ref, t.Blob.Digest, t.To})
			delete(m.failed, MissingReplica{t.Ref, t.Blob.Digest, t.To})
			done = append(done, fsm.Command{RehomeBlob: &fsm.RehomeBlob{Ref: t.Ref, Digest: t.Blob.Digest, Holders: t.Holders()}})
		case errors.Is(errs[i], ErrNotHeld):
			m.evicted[MissingReplica{t.Ref, t.Blob.Digest, t.From}] = true
		case ctx.Err() == nil:
			m.failed[MissingReplica{t.Ref, t.Blob.Digest, t.To}]++
			m.cfg.Log.Warn("make a copy, trying later", "kind", t.Ref.Kind, "digest", t.Blob.Digest, "from", t.From, "to", t.To, "error", errs[i])
		}
	}
	return done
}
