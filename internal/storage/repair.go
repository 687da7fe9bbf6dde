package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/shirou/gopsutil/v4/disk"
	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// restockEvery is the most time between two looks at what is lacking: it costs no more than
// asking the disk for names.
const restockEvery = 10 * time.Minute

// restockSoon is how long after a blob was dropped it is looked for again: the log may not
// have told this node yet what it is of, or a holder restarts.
const restockSoon = 5 * time.Second

// restock brings again what the state says this node holds and it does not, until ctx ends:
// what had rotted while its other holder could not be asked, what was removed by hand, and
// what had to make room, once there is some.
func (s *scrubber) restock(ctx context.Context) error {
	pause := time.NewTicker(min(s.every, restockEvery))
	defer pause.Stop()
	var soon <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.lacking:
			soon = time.After(restockSoon)
		case <-soon:
			soon = nil
			s.bring(ctx, time.Now())
		case <-pause.C:
			s.bring(ctx, time.Now())
		}
	}
}

func (s *scrubber) bring(ctx context.Context, now time.Time) {
	limit := rate.NewLimiter(rate.Limit(s.limit), giveChunk)
	state := s.state()
	for ref, b := range state.Blobs() {
		store := s.stores[ref.Kind.Store()]
		if !slices.Contains(b.Holders, store.self) || slices.ContainsFunc(b.Holders, fsm.NodeID.IsBucket) || store.Has(b.Digest) || s.expired(state, ref, now) {
			continue
		}
		if used, budget := store.Size(); used+b.Size > budget || !s.room(b.Size) {
			continue // it would push out what is used more
		}
		if pay(ctx, limit, b.Size) != nil {
			return
		}
		switch _, err := store.Path(ctx, b); {
		case ctx.Err() != nil:
			return
		case err == nil:
			s.log.Info("a copy that this node had lost is back", "kind", ref.Kind, "digest", b.Digest)
		case errors.Is(err, blob.ErrGone), errors.Is(err, blob.ErrNotFound):
			s.log.Debug("a copy that this node had lost is nowhere else", "kind", ref.Kind, "digest", b.Digest, "error", err)
		default:
			s.log.Warn("bring a copy that this node has lost, trying again", "kind", ref.Kind, "digest", b.Digest, "error", err)
		}
	}
}

// room reports whether the disk has room for so many bytes more, below the mark down to
// which it is cleared.
func (n *node) room(bytes int64) bool {
	use, err := disk.Usage(n.cfg.dataDir)
	if err != nil {
		return false // who can't be measured can't be written to either
	}
	if low := n.cfg.marks.Low; low.Percent > 0 {
		return use.Used+uint64(bytes) <= use.Total/100*uint64(low.Percent)
	}
	return use.Free >= uint64(bytes+n.cfg.marks.Low.Free)
}

// expired reports whether a blob went because its time was up, though the state names it.
func (s *scrubber) expired(state *fsm.State, ref fsm.BlobRef, now time.Time) bool {
	j, ok := state.Job(ref.Job)
	if !ok || ref.N < 1 || ref.N > len(j.Attempts) {
		return false
	}
	a := &j.Attempts[ref.N-1]
	switch ref.Kind {
	case fsm.BlobLog:
		return now.Sub(a.EndedAt) > s.keepLogs
	case fsm.BlobArchive:
		return a.Artifacts != nil && state.Expired(ref.Job, a.Artifacts, now)
	}
	return false
}
