package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// ErrNotHeld is returned by Repairer.Copy when the source node has evicted the file.
var ErrNotHeld = errors.New("the node no longer has the blob")

// Members is the part of the gossip state that affects repair.
type Members struct {
	Planner              // Alive, Full, Bucket and Uploaders
	Left    []fsm.NodeID // the nodes that have left permanently
	Changed <-chan struct{}
}

// summary returns a value that changes when the members do, but not with their load.
func (m *Members) summary() string { return fmt.Sprint(m.Alive, m.Left, m.Full, m.Uploaders) }

// Repairer makes the copies that a Planner asks for. It runs on the leader, and inherits no observations from earlier
// leaders.
//
// Invariant: a node is recorded as a holder only if it has just received the file, or was a holder and is alive.
type Repairer struct {
	Members func() Members
	// Files yields the files to check. changed is true if files that needed no copy in the last check may need one now.
	Files func(ctx context.Context, p *Planner, changed bool) iter.Seq[File]
	// Copy makes the node t.From copy a file to t.To.
	Copy func(ctx context.Context, t Task) error
	// Propose records new holders in the replicated state. It is nil for files whose holders are not recorded.
	Propose func(ctx context.Context, commands []fsm.Command) error
	// Patience is how long a holder may be down before its files are replicated again.
	Patience time.Duration
	// Every is the interval between checks. A change of membership also starts one.
	Every time.Duration
	Log   *slog.Logger

	downSince map[fsm.NodeID]time.Time // when each holder was first seen down
	lacking   map[Replica]bool
	failures  map[Replica]int
}

// StateFiles yields the files that a state refers to.
func StateFiles(s *fsm.State) iter.Seq[File] {
	return func(yield func(File) bool) {
		s.Blobs()(func(ref fsm.BlobRef, b fsm.Blob) bool { return yield(File{Ref: ref, Blob: b}) })
	}
}

// Run repairs files until ctx is done. ctx must end when leadership is lost.
func (r *Repairer) Run(ctx context.Context) error {
	r.downSince, r.lacking, r.failures = map[fsm.NodeID]time.Time{}, map[Replica]bool{}, map[Replica]int{}
	var previous string
	for ctx.Err() == nil {
		members, now := r.Members(), time.Now()
		planner, conditions := r.observe(members, now)
		if conditions != previous {
			clear(r.lacking) // a node may have got an evicted file again
		}
		lackingBefore := len(r.lacking)
		planned, err := r.check(ctx, planner, conditions != previous)
		previous = conditions
		switch {
		case err != nil && ctx.Err() == nil:
			r.Log.Warn("cannot record re-replicated blobs", "error", err)
		case len(r.lacking) > lackingBefore:
			continue // another holder may have the evicted file
		}
		r.wait(ctx, members, now, planned == 0)
	}
	return nil
}

// observe returns the planner for a check, and a value that changes when the planner's answers may.
func (r *Repairer) observe(members Members, now time.Time) (*Planner, string) {
	p := members.Planner
	p.Lacking, p.Failures = r.lacking, r.failures
	maps.DeleteFunc(r.downSince, func(id fsm.NodeID, _ time.Time) bool { return p.isAlive(id) })
	// A holder that this leader has never seen gets the full time too, because after a restart of all nodes gossip
	// initially knows only one.
	p.MayReturn = func(id fsm.NodeID) bool {
		if slices.Contains(members.Left, id) {
			return false
		}
		r.downSince[id] = cmp.Or(r.downSince[id], now)
		return now.Sub(r.downSince[id]) < r.Patience
	}
	gone := slices.DeleteFunc(slices.Sorted(maps.Keys(r.downSince)), p.MayReturn)
	return &p, fmt.Sprint(members.summary(), gone)
}

// wait returns when the next check is due: after Every, or when a holder that counted at lastCheck has been down for
// Patience. If healthy is set, only a change of membership ends the wait early, because a check scans all builds and
// Members.Changed is also closed every few seconds. Otherwise that ends it too.
func (r *Repairer) wait(ctx context.Context, previous Members, lastCheck time.Time, healthy bool) {
	next := r.Every
	for _, since := range r.downSince {
		if due := since.Add(r.Patience); due.After(lastCheck) {
			next = min(next, time.Until(due))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, next)
	defer cancel()
	for current := previous; current.summary() == previous.summary(); current = r.Members() {
		select {
		case <-ctx.Done():
			return
		case <-current.Changed:
		}
		if !healthy {
			return
		}
	}
}

// check plans and makes the missing copies. It returns their number.
func (r *Repairer) check(ctx context.Context, p *Planner, changed bool) (planned int, err error) {
	queue := newCopyQueue(r, len(p.Alive))
	for f := range r.Files(ctx, p, changed) {
		if t, ok := p.Next(f); ok {
			planned++
			if err = queue.add(ctx, t); err != nil {
				break
			}
		}
	}
	return planned, queue.drain(ctx, err)
}
