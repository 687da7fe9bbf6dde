package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog/book"
)

// maxIndexCacheBytes limits the total size of the cached log indexes.
const maxIndexCacheBytes = 24 << 20

// logIndexCache is an LRU cache of line-indexed logs. Scrolling and searching request the same log repeatedly.
type logIndexCache struct {
	reader    *logReader
	retention string // see Config.LogsKept

	mu      sync.Mutex
	entries []*cachedIndex // least recently used first
}

// logKey identifies a log. Sealing changes the key, so the log is read again: the earlier copy may have been
// incomplete.
type logKey struct {
	job     fsm.JobID
	attempt int
	sealed  string
}

// cachedIndex holds the part of a log that has been read so far.
type cachedIndex struct {
	key  logKey
	size int // guarded by logIndexCache.mu

	lock     chan struct{} // held while reading more lines; guards the fields below
	index    book.Index
	complete bool // no more lines will follow

	err   error // result of the last read
	errAt time.Time
}

func (c *logIndexCache) entry(key logKey) *cachedIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &cachedIndex{key: key, lock: make(chan struct{}, 1)}
	if i := slices.IndexFunc(c.entries, func(r *cachedIndex) bool { return r.key == key }); i >= 0 {
		r = c.entries[i]
		c.entries = slices.Delete(c.entries, i, i+1)
	}
	c.entries = append(c.entries, r)
	return r
}

// setSize records the size of r and evicts the least recently used entries that exceed the limit. It always keeps
// the newest entry.
func (c *logIndexCache) setSize(r *cachedIndex, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.size = size
	remaining := maxIndexCacheBytes
	for i := len(c.entries) - 1; i >= 0; i-- {
		if remaining -= c.entries[i].size; remaining < 0 {
			c.entries = slices.Delete(c.entries, 0, min(i+1, len(c.entries)-1))
			return
		}
	}
}

// LogIndex returns the log of an attempt, indexed by line, from whichever node has it. If upTo is not 0, lines after
// the first upTo may be missing. If part of the log is unavailable, it returns the available lines and an error that
// can be shown to users.
func (s *Server) LogIndex(ctx context.Context, job fsm.JobID, a fsm.Attempt, upTo int) (*book.Index, error) {
	return s.indexes.index(ctx, job, a, upTo)
}

// index implements Server.LogIndex.
func (c *logIndexCache) index(ctx context.Context, job fsm.JobID, a fsm.Attempt, upTo int) (*book.Index, error) {
	key := logKey{job: job, attempt: a.N}
	if a.Log != nil {
		key.sealed = a.Log.Digest
	}
	r, start := c.entry(key), time.Now()
	select {
	case r.lock <- struct{}{}:
		defer func() { <-r.lock }()
	case <-ctx.Done():
		return &book.Index{}, ctx.Err()
	}
	if r.err != nil && r.errAt.After(start) { // a read failed while this caller waited; do not repeat it
		return r.index.Snapshot(), r.err
	}
	if r.complete || upTo > 0 && r.index.Lines() >= upTo {
		return r.index.Snapshot(), nil
	}
	var failed error
	for line, err := range c.reader.lines(ctx, job, a, r.index.Offset(), false) {
		if err != nil {
			failed = err
			break
		}
		r.index.Add(line)
	}
	c.setSize(r, r.index.Size())
	if errors.Is(failed, errNoLog) {
		if a.LogBytes == 0 {
			return r.index.Snapshot(), nil // the attempt wrote nothing
		}
		failed = fmt.Errorf("%w%s", failed, c.retention)
	}
	r.err, r.errAt = failed, time.Now()
	// The length of the log is unknown if the attempt's node was lost, so the log may grow until it is sealed.
	r.complete = failed == nil && a.Status.Terminal() && (a.Log != nil || a.LogBytes > 0 && r.index.Offset() >= a.LogBytes)
	return r.index.Snapshot(), failed
}
