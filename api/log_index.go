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

// maxIndexCacheBytes bounds, in bytes, the logs that a node keeps at hand for who looks at them.
const maxIndexCacheBytes = 24 << 20

// logIndexCache are the logs that were looked at here last: who scrolls or searches asks for the
// same one again and again.
type logIndexCache struct {
	reader    *logReader
	retention string // see Config.LogsKept

	mu      sync.Mutex
	entries []*cachedIndex // the last one was asked for last
}

// logKey names a log. One that was sealed is read anew: until then it may have been cut.
type logKey struct {
	job     fsm.JobID
	attempt int
	sealed  string
}

// cachedIndex is a book, as far as it has been read.
type cachedIndex struct {
	key  logKey
	size int // under the mutex of books

	lock     chan struct{} // who holds it reads on
	index    book.Book
	complete bool // nothing will follow

	err   error // of the last time that it was read on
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

// setSize drops the books that there is no room for beside a newer one.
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

// LogIndex is an attempt's log with all that there is of it now, wherever that is; where it
// has upTo lines, and upTo is not 0, what came after them may be missing. The error says
// to people what can't be had: the book has what can.
func (s *Server) LogIndex(ctx context.Context, job fsm.JobID, a fsm.Attempt, upTo int) (*book.Book, error) {
	return s.indexes.index(ctx, job, a, upTo)
}

// index implements Server.Book.
func (c *logIndexCache) index(ctx context.Context, job fsm.JobID, a fsm.Attempt, upTo int) (*book.Book, error) {
	key := logKey{job: job, attempt: a.N}
	if a.Log != nil {
		key.sealed = a.Log.Digest
	}
	r, start := c.entry(key), time.Now()
	select {
	case r.lock <- struct{}{}:
		defer func() { <-r.lock }()
	case <-ctx.Done():
		return &book.Book{}, ctx.Err()
	}
	if r.err != nil && r.errAt.After(start) { // who waited meanwhile does not have to try again
		return r.index.Now(), r.err
	}
	if r.complete || upTo > 0 && r.index.Lines() >= upTo {
		return r.index.Now(), nil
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
			return r.index.Now(), nil // there never was one
		}
		failed = fmt.Errorf("%w%s", failed, c.retention)
	}
	r.err, r.errAt = failed, time.Now()
	// Of an attempt whose node was lost nobody has told how long its log is: it may grow until it is sealed.
	r.complete = failed == nil && a.Status.Terminal() && (a.Log != nil || a.LogBytes > 0 && r.index.Offset() >= a.LogBytes)
	return r.index.Now(), failed
}
