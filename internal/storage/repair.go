package storage

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// A copy of a file can be lost in three ways:
//
//	its node is lost     the leader has another holder make a new copy   RepairCluster and RepairArchived
//	its file is corrupt  the node deletes it and downloads it again      LocalRepairer.RepairCorrupt, and Scrub
//	its file is missing  the node downloads it again                     LocalRepairer.RefetchMissing

// repairInterval is the longest time between two checks of the leader.
const repairInterval = time.Minute

// members returns the cluster as gossip sees it.
func (s *Storage) members() (m replication.Members) {
	snap, changed := s.deps.Cluster.Watch()
	m.Changed = changed
	b := s.deps.Bucket
	if b != nil {
		m.Bucket = b.Holder()
	}
	for _, member := range snap.Members {
		id, load := fsm.NodeID(member.ID), member.Load
		switch member.State {
		case cluster.Left:
			m.Left = append(m.Left, id)
		case cluster.Alive:
			m.Alive = append(m.Alive, id)
			if load.Full || load.Hangs {
				m.Full = append(m.Full, id)
			}
			if b != nil && load.Bucket == b.ID() && !load.BucketDown {
				m.Uploaders = append(m.Uploaders, id)
			}
		}
	}
	return m
}

func (s *Storage) newRepairer() *replication.Repairer {
	return &replication.Repairer{
		Members: s.members, Patience: s.cfg.Repair.After, Every: repairInterval, Log: s.log.With("part", "mend"),
		Copy: func(ctx context.Context, t replication.Task) error {
			_, err := giveCall.On(ctx, s.deps.Peers, t.From, giveRequest{t.Ref.Kind, t.Blob.Digest, t.To})
			if errors.Is(err, peer.ErrNotFound) {
				return replication.ErrNotHeld
			}
			return err
		},
	}
}

// RepairCluster replaces the lost copies of the files that the state refers to, until ctx is done. It runs only on the
// leader.
func (s *Storage) RepairCluster(ctx context.Context) error {
	if err := s.claimOrphans(ctx); err != nil {
		return err
	}
	r := s.newRepairer()
	r.Propose = s.deps.Propose
	r.Files = func(ctx context.Context, p *replication.Planner, _ bool) iter.Seq[replication.File] {
		return (&search{Storage: s, planner: p, state: s.deps.State(), match: p.NeedsCopy}).recent(ctx)
	}
	return r.Run(ctx)
}

// recent yields the files of the state. If no recorded holder can supply a file, the nodes are asked for it, as in the
// census. A node has an unrecorded copy if it has read the file, or if a leader failed before it recorded a repair.
func (s *search) recent(ctx context.Context) iter.Seq[replication.File] {
	return func(yield func(replication.File) bool) {
		now := time.Now()
		var orphans []replication.File
		for f := range replication.StateFiles(s.state) {
			if f.Ref.Kind == fsm.BlobArchive && expired(s.state, f.Ref, 0, now) { // the sweep deletes it
				continue
			}

			if s.lacksSource(f) && s.irreplaceable(f.Ref, now) {
				orphans = append(orphans, f)
			} else if !yield(f) {
				return
			}
		}
		limited, cancel := context.WithTimeout(ctx, holderTimeout) // the next check asks again
		defer cancel()
		for _, f := range s.locate(limited, func(yield func(fsm.BlobRef, fsm.Blob) bool) {
			for _, f := range orphans {
				if !yield(f.Ref, f.Blob) {
					return
				}
			}
		}) {
			if !yield(f.File) {
				return
			}
		}
	}
}

// lacksSource reports whether every recorded holder of a file is down or turned out not to have it.
func (s *search) lacksSource(f replication.File) bool {
	holders := f.Holders
	if len(s.planner.Lacking) > 0 {
		holders = slices.DeleteFunc(slices.Clone(holders), func(id fsm.NodeID) bool { return s.planner.Lacking[f.On(id)] })
	}
	return s.planner.Level(holders) < replication.Single
}

// claimOrphans records this node as a holder of the blobs that it has and that have no live holder, so that they get
// replicated. After a restore on a new node, the state lists only the holders of the old cluster.
func (s *Storage) claimOrphans(ctx context.Context) error {
	planner, stores := replication.Planner{Alive: append(s.members().Alive, s.self())}, s.stores()
	var commands []fsm.Command
	for ref, b := range s.deps.State().Blobs() {
		if planner.Level(b.Holders) == replication.Lost && stores[ref.Kind.Store()].Has(b.Digest) {
			holders := append(slices.Clone(b.Holders), s.self())
			commands = append(commands, fsm.Command{RehomeBlob: &fsm.SetBlobHolders{Ref: ref, Digest: b.Digest, Holders: holders}})
		}
	}
	if len(commands) == 0 {
		return nil
	}
	return s.deps.Propose(ctx, commands)
}

// RepairArchived is like RepairCluster, for the history segments and the files of their builds. It is a loop of its
// own, because there can be millions. It checks the builds of a segment when that is new, after a change of
// membership, and once per scrub interval. After a change, it does not ask again for files whose holders remain.
func (s *Storage) RepairArchived(ctx context.Context) error {
	r := s.newRepairer()
	r.Every = max(time.Second, min(repairInterval, s.cfg.Repair.After/2))
	var complete map[string]bool // the segments whose builds need no copy
	var confirmed confirmedCopies
	var since time.Time
	r.Files = func(ctx context.Context, p *replication.Planner, changed bool) iter.Seq[replication.File] {
		outdated := time.Since(since) > s.cfg.Repair.ScrubInterval
		if outdated {
			confirmed, since = make(confirmedCopies), time.Now()
		}
		if outdated || changed {
			complete = make(map[string]bool)
		}
		search := search{Storage: s, planner: p, state: s.deps.State(), match: p.NeedsCopy, confirmed: confirmed}
		return search.incomplete(ctx, complete)
	}
	return r.Run(ctx)
}

// incomplete yields the segments and archived files that need a copy, newest first. It skips the builds of the
// segments in complete, and adds those that it finds to be.
func (s *search) incomplete(ctx context.Context, complete map[string]bool) iter.Seq[replication.File] {
	return func(yield func(replication.File) bool) {
		// visit returns true in settled if it is certain that none of the files needs a copy.
		visit := func(files []locatedFile) (settled, more bool) {
			settled = s.err == nil
			if s.err != nil && ctx.Err() == nil {
				s.log.Warn("cannot find all copies of archived files; will retry", "part", "mend", "error", s.err)
			}
			s.err = nil
			for _, f := range files {
				if _, needed := s.planner.Next(f.File); needed {
					if !yield(f.File) {
						return false, false
					}
					settled = false
				}
			}
			return settled, true
		}
		_, more := visit(s.segments(ctx))
		for _, segment := range slices.Backward(s.state.Manifest().Segments) {
			if more && !segment.Lost && !complete[segment.Digest] {
				complete[segment.Digest], more = visit(s.archived(ctx, segment))
			}
		}
	}
}
