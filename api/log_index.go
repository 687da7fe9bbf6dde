package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/errorline"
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

	searchMu   sync.Mutex // guards the fields below
	searched   int64      // offset of the end of the log in which firstError was found
	firstError errorline.Result

	newLines atomic.Pointer[newLines] // nil until the log has been compared
}

func (c *logIndexCache) entry(job fsm.JobID, a fsm.Attempt) *cachedIndex {
	key := logKey{job: job, attempt: a.N}
	if a.Log != nil {
		key.sealed = a.Log.Digest
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := &cachedIndex{key: key, lock: make(chan struct{}, 1)}
	if i := slices.IndexFunc(c.entries, func(entry *cachedIndex) bool { return entry.key == key }); i >= 0 {
		entry = c.entries[i]
		c.entries = slices.Delete(c.entries, i, i+1)
	}
	c.entries = append(c.entries, entry)
	return entry
}

// setSize records the size of entry and evicts the least recently used entries that exceed the limit. It always
// keeps the newest entry.
func (c *logIndexCache) setSize(entry *cachedIndex, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry.size = size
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
	entry, start := c.entry(job, a), time.Now()
	select {
	case entry.lock <- struct{}{}:
		defer func() { <-entry.lock }()
	case <-ctx.Done():
		return &book.Index{}, ctx.Err()
	}
	if entry.err != nil && entry.errAt.After(start) { // a read failed while this caller waited; do not repeat it
		return entry.index.Snapshot(), entry.err
	}
	if entry.complete || upTo > 0 && entry.index.Lines() >= upTo {
		return entry.index.Snapshot(), nil
	}
	var readErr error
	for line, err := range c.reader.lines(ctx, job, a, entry.index.Offset(), false) {
		if err != nil {
			readErr = err
			break
		}
		entry.index.Add(line)
	}
	c.setSize(entry, entry.index.Size())
	if errors.Is(readErr, errNoLog) {
		if logSize(a) == 0 {
			return entry.index.Snapshot(), nil // the attempt wrote nothing
		}
		readErr = fmt.Errorf("%w%s", readErr, c.retention)
	}
	if ctx.Err() == nil { // the callers that wait for the lock may have more time
		entry.err, entry.errAt = readErr, time.Now()
	}
	// The length of the log is unknown if the attempt's node was lost, so the log may grow until it is sealed.
	entry.complete = readErr == nil && a.Status.Terminal() && (a.Log != nil || a.LogBytes > 0 && entry.index.Offset() >= a.LogBytes)
	return entry.index.Snapshot(), readErr
}

// firstError returns the first error in the log of an attempt that has ended. It searches each log once.
func (c *logIndexCache) firstError(job fsm.JobID, a fsm.Attempt, log *book.Index) errorline.Result {
	entry := c.entry(job, a)
	entry.searchMu.Lock()
	defer entry.searchMu.Unlock()
	if entry.searched != log.Offset() {
		entry.firstError, entry.searched = findFirstError(log, a), log.Offset()
	}
	return entry.firstError
}
