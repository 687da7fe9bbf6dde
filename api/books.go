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

// keptBooks bounds, in bytes, the logs that a node keeps at hand for who looks at them.
const keptBooks = 24 << 20

// logIndexCache are the logs that were looked at here last: who scrolls or searches asks for the
// same one again and again.
type logIndexCache struct {
	reader    *logReader
	retention string // see Config.LogsKept

	mu   sync.Mutex
	kept []*reading // the last one was asked for last
}

// bookOf names a log. One that was sealed is read anew: until then it may have been cut.
type bookOf struct {
	job     fsm.JobID
	attempt int
	sealed  string
}

// reading is a book, as far as it has been read.
type reading struct {
	of   bookOf
	size int // under the mutex of books

	turn  chan struct{} // who holds it reads on
	book  book.Book
	whole bool // nothing will follow

	failed   error // of the last time that it was read on
	failedAt time.Time
}

func (c *logIndexCache) find(of bookOf) *reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &reading{of: of, turn: make(chan struct{}, 1)}
	if i := slices.IndexFunc(c.kept, func(r *reading) bool { return r.of == of }); i >= 0 {
		r = c.kept[i]
		c.kept = slices.Delete(c.kept, i, i+1)
	}
	c.kept = append(c.kept, r)
	return r
}

// weigh drops the books that there is no room for beside a newer one.
func (c *logIndexCache) weigh(r *reading, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.size = size
	room := keptBooks
	for i := len(c.kept) - 1; i >= 0; i-- {
		if room -= c.kept[i].size; room < 0 {
			c.kept = slices.Delete(c.kept, 0, min(i+1, len(c.kept)-1))
			return
		}
	}
}

// Book is an attempt's log with all that there is of it now, wherever that is; where it
// has upTo lines, and upTo is not 0, what came after them may be missing. The error says
// to people what can't be had: the book has what can.
func (s *Server) Book(ctx context.Context, job fsm.JobID, a fsm.Attempt, upTo int) (*book.Book, error) {
	return s.indexes.index(ctx, job, a, upTo)
}

// index implements Server.Book.
func (c *logIndexCache) index(ctx context.Context, job fsm.JobID, a fsm.Attempt, upTo int) (*book.Book, error) {
	of := bookOf{job: job, attempt: a.N}
	if a.Log != nil {
		of.sealed = a.Log.Digest
	}
	r, asked := c.find(of), time.Now()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return &book.Book{}, ctx.Err()
	}
	if r.failed != nil && r.failedAt.After(asked) { // who waited meanwhile does not have to try again
		return r.book.Now(), r.failed
	}
	if r.whole || upTo > 0 && r.book.Lines() >= upTo {
		return r.book.Now(), nil
	}
	var failed error
	for line, err := range c.reader.lines(ctx, job, a, r.book.Offset(), false) {
		if err != nil {
			failed = err
			break
		}
		r.book.Add(line)
	}
	c.weigh(r, r.book.Size())
	if errors.Is(failed, errNoLog) {
		if a.LogBytes == 0 {
			return r.book.Now(), nil // there never was one
		}
		failed = fmt.Errorf("%w%s", failed, c.retention)
	}
	r.failed, r.failedAt = failed, time.Now()
	// Of an attempt whose node was lost nobody has told how long its log is: it may grow until it is sealed.
	r.whole = failed == nil && a.Status.Terminal() && (a.Log != nil || a.LogBytes > 0 && r.book.Offset() >= a.LogBytes)
	return r.book.Now(), failed
}
