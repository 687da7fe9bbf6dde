package main

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// taken are the snapshots that nodes take, as their folders show: one that is being
// written has a name that ends with .tmp.
type snapshotWatcher struct {
	mu   sync.Mutex
	done []span
	open map[string]time.Time // path, and when it was first there
}

type span struct{ from, to time.Time }

// watch looks until ctx ends, every 5 ms.
func (w *snapshotWatcher) watch(ctx context.Context, cluster *testcluster.Lab) {
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	for ctx.Err() == nil {
		w.scan(cluster)
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

func (w *snapshotWatcher) scan(cluster *testcluster.Lab) {
	now := time.Now()
	present := make(map[string]bool)
	for _, n := range cluster.Nodes {
		found, err := filepath.Glob(filepath.Join(n.Dir, "raft", "snapshots", "*.tmp"))
		if err != nil {
			return // the pattern is a constant
		}
		for _, path := range found {
			present[path] = true
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for path := range present {
		if _, ok := w.open[path]; !ok {
			w.open[path] = now
		}
	}
	for path, from := range w.open {
		if !present[path] {
			w.done = append(w.done, span{from, now})
			delete(w.open, path)
		}
	}
}

// during reports whether a snapshot was being taken between the two times, or had just
// been.
func (w *snapshotWatcher) overlaps(from, to time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, start := range w.open {
		if start.Before(to) {
			return true
		}
	}
	for _, s := range w.done {
		if s.from.Before(to) && s.to.Add(snapshotCleanupTime).After(from) {
			return true
		}
	}
	return false
}

func (w *snapshotWatcher) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.done)
}
