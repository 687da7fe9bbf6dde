package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog/book"
)

// keptBooks bounds, in bytes, the logs that a node keeps at hand for who looks at them.
const keptBooks = 24 << 20

// searchesAtATime leaves a node something to do its work with.
const searchesAtATime = 2

// books are the logs that were looked at here last: who scrolls or searches asks for the
// same one again and again.
type books struct {
	mu   sync.Mutex
	kept []*reading // the last one was asked for last

	searches chan struct{} // bounds those that go on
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

func (all *books) find(of bookOf) *reading {
	all.mu.Lock()
	defer all.mu.Unlock()
	r := &reading{of: of, turn: make(chan struct{}, 1)}
	if i := slices.IndexFunc(all.kept, func(r *reading) bool { return r.of == of }); i >= 0 {
		r = all.kept[i]
		all.kept = slices.Delete(all.kept, i, i+1)
	}
	all.kept = append(all.kept, r)
	return r
}

// weigh drops the books that there is no room for beside a newer one.
func (all *books) weigh(r *reading, size int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	r.size = size
	room := keptBooks
	for i := len(all.kept) - 1; i >= 0; i-- {
		if room -= all.kept[i].size; room < 0 {
			all.kept = slices.Delete(all.kept, 0, min(i+1, len(all.kept)-1))
			return
		}
	}
}

// Book is an attempt's log with all that there is of it now, wherever that is; where it
// has upTo lines, and upTo is not 0, what came after them may be missing. The error says
// to people what can't be had: the book has what can.
func (s *Server) Book(ctx context.Context, job fsm.JobID, a fsm.Attempt, upTo int) (*book.Book, error) {
	of := bookOf{job: job, attempt: a.N}
	if a.Log != nil {
		of.sealed = a.Log.Digest
	}
	r, asked := s.books.find(of), time.Now()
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
	for line, err := range s.lines(ctx, job, a, r.book.Offset(), false) {
		if err != nil {
			failed = err
			break
		}
		r.book.Add(line)
	}
	s.books.weigh(r, r.book.Size())
	if errors.Is(failed, errNoLog) {
		if a.LogBytes == 0 {
			return r.book.Now(), nil // there never was one
		}
		failed = fmt.Errorf("%w%s", failed, s.config.LogsKept)
	}
	r.failed, r.failedAt = failed, time.Now()
	// Of an attempt whose node was lost nobody has told how long its log is: it may grow until it is sealed.
	r.whole = failed == nil && a.Status.Terminal() && (a.Log != nil || a.LogBytes > 0 && r.book.Offset() >= a.LogBytes)
	return r.book.Now(), failed
}

// maxFound is how many lines an answer names.
const maxFound = 10_000

// FoundLines are those of a log in which a text was found.
type FoundLines struct {
	Lines    []int `json:"lines" doc:"Their numbers, from 1: the first 10,000"`
	Total    int   `json:"total" doc:"How many there are"`
	Searched int   `json:"searched" doc:"How many lines the log has now"`
	// Missing is for people.
	Missing string `json:"missing,omitempty" doc:"Why a part of the log could not be searched"`
}

type findInput struct {
	ID      string `path:"id" example:"42.1"`
	Text    string `query:"q" required:"true" minLength:"1" maxLength:"1000" doc:"What to look for, in whatever case; colours are not in its way"`
	Attempt int    `query:"attempt" minimum:"1" doc:"The current one where left out"`
}

func (s *Server) bookRoutes(api huma.API) {
	huma.Register(api, huma.Operation{
		OperationID: "search-log", Method: http.MethodGet, Path: prefix + "/jobs/{id}/logs/search", Tags: []string{"logs"},
		Summary: "Find the lines of a job's log that have a text", Middlewares: s.placed(withState),
	}, s.searchLog)
}

func (s *Server) searchLog(ctx context.Context, in *findInput) (*struct{ Body FoundLines }, error) {
	id, err := fsm.ParseJobID(in.ID)
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
	}
	a, ok, bad := logRequest{job: id, attempt: in.Attempt}.find(stateOf(ctx))
	if bad != nil {
		return nil, bad
	}
	out := FoundLines{Lines: []int{}}
	if !ok {
		return &struct{ Body FoundLines }{out}, nil
	}
	log, err := s.Book(ctx, id, a, 0)
	if errors.Is(err, errNoLog) && log.Lines() == 0 {
		return nil, s.noLog(id, a)
	}
	if err != nil && log.Lines() == 0 {
		return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable, "%s", err)
	}
	if err != nil {
		out.Missing = err.Error()
	}
	select {
	case s.books.searches <- struct{}{}:
		defer func() { <-s.books.searches }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	found, total, err := log.Find(ctx, in.Text, maxFound)
	if err != nil {
		return nil, err // who asked has gone
	}
	out.Lines, out.Total, out.Searched = append(out.Lines, found...), total, log.Lines()
	return &struct{ Body FoundLines }{out}, nil
}
