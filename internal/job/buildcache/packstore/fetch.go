package packstore

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// pending is a fetch that requests can wait for.
type pending struct {
	done     chan struct{}
	deadline time.Time // zero until the first wait; guarded by Store.mu, as is late
	late     bool
}

func newPending() pending { return pending{done: make(chan struct{})} }

func (p *pending) isDone() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

var errSlow = errors.New("it takes too long to fetch")

// await reports whether p is done in time. All waits for p have the same deadline.
func (s *Store) await(ctx context.Context, p *pending) bool {
	if p.isDone() {
		return true
	}
	s.mu.Lock()
	if p.deadline.IsZero() && s.timeouts < maxTimeouts {
		p.deadline = time.Now().Add(patience)
	}
	deadline := p.deadline
	s.mu.Unlock()
	select {
	case <-p.done:
		return true
	case <-ctx.Done():
		return false
	case <-time.After(time.Until(deadline)):
	}
	s.mu.Lock()
	if !p.late {
		p.late = true
		s.timeouts++
	}
	s.mu.Unlock()
	s.report("continuing without a part", errSlow)
	return false
}

// loadedIndex is an index that the job reads.
type loadedIndex struct {
	*index
	channel.Index
	packs []*pack // as in Packs
}

func (s *Store) loadIndexes() {
	defer close(s.loading.done)
	response, err := s.cfg.Node.Lookup(s.ctx, channel.Request{Op: channel.FetchIndexes})
	if err != nil {
		s.report("continuing without earlier entries", err)
	}
	room := int64(maxLoaded)
	for _, staged := range response.Indexes {
		x, err := readIndex(filepath.Join(s.cfg.In, staged.File), &room)
		if err != nil {
			s.report("continuing without a part", err)
			x = new(index) // so that the job still replaces it
		}
		loaded := &loadedIndex{index: x, Index: staged}
		for _, info := range x.Packs {
			loaded.packs = append(loaded.packs, s.packOf(info))
		}
		loaded.recordLastUse()
		s.indexes = append(s.indexes, loaded)
	}
}

// recordLastUse sets the field lastUse of the packs, if the index is of this job.
func (x *loadedIndex) recordLastUse() {
	if !x.SameJob {
		return
	}

	used := make(map[*pack]int64)
	for _, r := range x.records {
		if r.Used == x.Saved {
			used[x.packs[r.Pack]] += r.Stored
		}
	}
	for p, bytes := range used {
		p.lastUse = max(p.lastUse, bytes)
	}
}

// readIndex reads an index, and subtracts its size from room.
func readIndex(path string, room *int64) (*index, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.Size() > *room {
		return nil, errors.New("the jobs that share the cache have too many entries")
	}
	*room -= info.Size()
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return decodeIndex(data)
}

// pack is a pack of this job or of an index.
type pack struct {
	packInfo
	pending
	lastUse int64 // the compressed bytes that the last run of this job has used; set while the indexes are loaded

	start sync.Once
	// These fields are set when the fetch is done. file is nil if it has failed.
	file   *os.File
	staged string // the name of file in Config.In
	lost   bool   // the cluster no longer has the pack

	view view
}

func (s *Store) packOf(info packInfo) *pack {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.packs[info.ID] == nil {
		s.packs[info.ID] = &pack{packInfo: info, pending: newPending()}
	}
	return s.packs[info.ID]
}

// isAvailable fetches a pack if needed, and reports whether its file is open.
func (s *Store) isAvailable(ctx context.Context, p *pack) bool {
	s.startFetch(p)
	return s.await(ctx, &p.pending) && p.file != nil
}

func (s *Store) startFetch(p *pack) {
	if p.isDone() {
		return
	}
	p.start.Do(func() {
		s.fetching.Go(func() {
			defer close(p.done)
			response, err := s.cfg.Node.Lookup(s.ctx, channel.Request{Op: channel.FetchPack, Key: p.ID})
			p.lost = err == nil && !response.Found
			if p.lost {
				err = errors.New("it was evicted")
			} else if err == nil {
				p.staged = response.File
				p.file, err = os.Open(filepath.Join(s.cfg.In, response.File))
			}
			if err != nil {
				s.report("continuing without a part", err)
			}
		})
	})
}

// prefetch fetches the packs that the last runs of this job have used, and the small ones that it may merge. It requests
// one at a time, so that a pack that a tool waits for comes next.
func (s *Store) prefetch() {
	for _, x := range s.indexes {
		for _, p := range x.packs {
			if p.lastUse > 0 || x.Own && s.isSmall(p.Size) {
				s.startFetch(p)
				<-p.done
			}
			if s.ctx.Err() != nil {
				return
			}
		}
	}
}
