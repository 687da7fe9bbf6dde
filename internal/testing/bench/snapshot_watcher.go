package main

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// snapshotWatcher records when nodes take Raft snapshots, by scanning their data directories. The name of an
// unfinished snapshot ends in ".tmp".
type snapshotWatcher struct {
	mu   sync.Mutex
	done []span
	open map[string]time.Time // unfinished snapshots by path, with the time first seen
}

type span struct{ from, to time.Time }

// watch scans every 5 ms until ctx is done.
func (w *snapshotWatcher) watch(ctx context.Context, cluster *testcluster.Cluster) {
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

func (w *snapshotWatcher) scan(cluster *testcluster.Cluster) {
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

// overlaps reports whether a snapshot or its cleanup was in progress between the two times.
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
