package bucket

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/clock"
)

// SweepConfig configures a Sweeper.
type SweepConfig struct {
	Bucket *Bucket
	State  func() *fsm.State
	// Propose records evicted caches in the replicated state.
	Propose func(ctx context.Context, commands []fsm.Command) error
	// Archived returns a test for the objects that the archived builds of a state need. It may be nil.
	Archived func(ctx context.Context, s *fsm.State) (func(Object) bool, error)
	// KeepLogs is how long sealed logs are kept after their upload.
	KeepLogs time.Duration
	// Caches is the size limit of all caches, in bytes.
	Caches int64
	// Every is the interval between sweeps. Default: 1 h.
	Every time.Duration
	Log   *slog.Logger

	// Clock measures the age of objects. If it is nil, the host's clock does.
	Clock *clock.Clock
}

// Sweeper deletes unneeded objects from the bucket. It runs on the leader.
type Sweeper struct{ cfg SweepConfig }

// NewSweeper returns a Sweeper. Call Run to start it.
func NewSweeper(cfg SweepConfig) *Sweeper {
	cfg.Every = cmp.Or(cfg.Every, time.Hour)
	return &Sweeper{cfg}
}

// Run sweeps periodically until ctx is done.
func (s *Sweeper) Run(ctx context.Context) error {
	ticker := time.NewTicker(s.cfg.Every)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
		if s.cfg.Bucket.Health().Err != nil {
			continue
		}
		if err := s.sweep(ctx); err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("bucket sweep failed; will retry", "bucket", s.cfg.Bucket.String(), "error", err)
		}
	}
}

func (s *Sweeper) sweep(ctx context.Context) error {
	if s.cfg.State().UnconfirmedRestore() != "" {
		return nil
	}

	if drop := EvictCaches(s.cfg.State(), s.cfg.Bucket.Holder(), s.cfg.Caches); len(drop) > 0 {
		if err := s.cfg.Propose(ctx, drop); err != nil {
			return err
		}
		s.cfg.Log.Info("bucket caches exceeded their size limit; evicted the least recently used", "caches", len(drop))
	}
	// The state is read before the listing. A blob registered in between is too new to be deleted.
	refs, err := s.references(ctx)
	if err != nil {
		return err
	}
	removed := 0
	for o, err := range s.cfg.Bucket.List(ctx) {
		if err != nil {
			return err
		}
		if !refs.deletable(o) {
			continue
		}
		// The object may have been uploaded again since the listing.
		at, err := s.cfg.Bucket.PutAt(ctx, o)
		switch {
		case errors.Is(err, ErrNotFound):
			continue
		case err != nil:
			return err
		}
		if o.PutAt = at; !refs.deletable(o) {
			continue
		}
		if err := s.cfg.Bucket.Delete(ctx, o); err != nil {
			return err
		}
		removed++
	}
	if removed > 0 {
		s.cfg.Log.Info("deleted unneeded objects from the bucket", "bucket", s.cfg.Bucket.String(), "objects", removed)
	}
	return nil
}

func (s *Sweeper) references(ctx context.Context) (refs References, err error) {
	state := s.cfg.State()
	refs = ReferencesOf(state, s.cfg.Clock.Settled(), s.cfg.KeepLogs)
	if s.cfg.Archived != nil {
		refs.archived, err = s.cfg.Archived(ctx, state)
	}
	return refs, err
}

// minSweepAge is the minimum age at which an unreferenced object is deleted. The job that uploaded it may still be
// running, or its node may not have reached the leader yet.
const minSweepAge = 24 * time.Hour

// References records which bucket objects the state refers to at one point in time.
type References struct {
	now      time.Time
	keepLogs time.Duration
	needed   map[string]bool // by key; false if all references have expired
	archived func(Object) bool
}

// ReferencesOf collects the blob references in s.
func ReferencesOf(s *fsm.State, now time.Time, keepLogs time.Duration) References {
	refs := References{now: now, keepLogs: keepLogs, needed: make(map[string]bool)}
	for ref, b := range s.Blobs() {
		if ref.Kind == fsm.BlobBundle || len(b.Digest) != 64 {
			continue
		}
		k := key(ref.Kind, b.Digest)
		refs.needed[k] = refs.needed[k] || !expired(s, ref, now)
	}
	return refs
}

func expired(s *fsm.State, ref fsm.BlobRef, now time.Time) bool {
	j, ok := s.Job(ref.Job)
	if ref.Kind != fsm.BlobArchive || !ok || ref.N < 1 || ref.N > len(j.Attempts) || j.Attempts[ref.N-1].Artifacts == nil {
		return false
	}
	return s.Expired(ref.Job, j.Attempts[ref.N-1].Artifacts, now)
}

// deletable reports whether an object can be deleted.
func (r References) deletable(o Object) bool {
	age := r.now.Sub(o.PutAt)
	needed, referenced := r.needed[o.Key]
	if r.archived != nil && r.archived(o) {
		needed, referenced = true, true
	}
	switch {
	case o.Kind == "":
		return false // not written by narwhal
	case o.Kind == fsm.BlobLog && referenced:
		return age > r.keepLogs
	}
	return !(referenced && needed) && age > minSweepAge
}

// EvictCaches returns the commands that evict the bucket's least recently used caches until the rest total at most
// bytes. Each trust level keeps its share; see fsm.State.EvictionRanks.
func EvictCaches(s *fsm.State, bucket fsm.NodeID, bytes int64) (drop []fsm.Command) {
	var list []*fsm.CacheEntry
	total := int64(0)
	for e := range s.Caches() {
		if slices.Contains(e.Blob.Holders, bucket) {
			list = append(list, e)
			total += e.Blob.Size
		}
	}
	slices.SortStableFunc(list, func(a, b *fsm.CacheEntry) int { return a.UsedAt.Compare(b.UsedAt) })
	stored := make([]fsm.Blob, len(list))
	for i, e := range list {
		stored[i] = e.Blob
	}
	ranks := s.EvictionRanks(stored, bytes)
	slices.SortStableFunc(list, func(a, b *fsm.CacheEntry) int { return ranks[a.Blob.Digest] - ranks[b.Blob.Digest] })
	for _, e := range list {
		if total <= bytes {
			break
		}
		total -= e.Blob.Size
		drop = append(drop, fsm.Command{DropCache: &fsm.DropCache{Repo: e.Repo, Scope: e.Scope, Key: e.Key, Digest: e.Blob.Digest}})
	}
	return drop
}
