package storage

import (
	"context"
	"errors"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/checkpoint"
)

const (
	checkpointSweepInterval = 10 * time.Minute
	// checkpointGrace is the time that a new checkpoint has to appear in the replicated state.
	checkpointGrace = 15 * time.Minute
)

// ExpireCheckpoints periodically deletes the checkpoints that no job can use any more, so that they do not displace
// caches and artifacts. It runs until ctx is done.
func (s *Storage) ExpireCheckpoints(ctx context.Context) error {
	ticker := time.NewTicker(checkpointSweepInterval)
	defer ticker.Stop()
	sweeper := checkpointSweeper{store: s.Archives.Store}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if err := sweeper.sweep(s.deps.State(), time.Now()); err != nil {
			s.log.Warn("cannot delete expired checkpoints", "error", err)
		}
	}
}

// checkpointSweeper finds checkpoints by their contents, because the state forgets those that are to be deleted.
type checkpointSweeper struct {
	store  *blob.Store
	others map[string]bool // the blobs that the last sweep found not to be checkpoints
}

// sweep deletes the checkpoints that the state does not reference. The state of a lagging node or a non-voter may lack
// a reference, so a checkpoint is deleted before its retention only if the state is newer than its last use.
func (s *checkpointSweeper) sweep(state *fsm.State, now time.Time) error {
	blobs, err := s.store.List()
	if err != nil {
		return err
	}
	referenced := make(map[string]bool)
	for ref, b := range state.Blobs() {
		if ref.Kind == fsm.BlobCheckpoint && !checkpointExpired(state, ref, now) {
			referenced[b.Digest] = true
		}
	}
	others := make(map[string]bool)
	for _, b := range blobs {
		unused := state.Now().Sub(b.UsedAt) > checkpointGrace || now.Sub(b.UsedAt) > fsm.CheckpointRetention
		switch {
		case referenced[b.Digest] || !unused:
		case s.others[b.Digest] || !s.store.HasPrefix(b.Digest, checkpoint.Magic):
			others[b.Digest] = true
		default:
			err = errors.Join(err, s.store.Remove(b.Digest))
		}
	}
	s.others = others
	return err
}

func checkpointExpired(state *fsm.State, ref fsm.BlobRef, now time.Time) bool {
	j, ok := state.Job(ref.Job)
	return !ok || len(j.KeptCheckpoints(now)) == 0
}
