package api

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/ansi"
)

// errBehind is returned to a reader whose next event was already dropped from the tail.
var errBehind = errors.New("reader fell behind the log tail")

const (
	// maxTail is how many bytes of events a tail buffers for readers that are slower than the log.
	maxTail = 1 << 20
	// batchDelay is how long a stream waits after a send, to batch lines. Without it, a few hundred streams that
	// send each line separately would saturate the node.
	batchDelay = 25 * time.Millisecond
)

// tailSet holds the tails that have at least one reader on this node.
type tailSet struct {
	reader *logReader

	mu   sync.Mutex
	open map[tailKey]*tail
}

// tailKey identifies a tail. Streams with the same key share it.
type tailKey struct {
	job     fsm.JobID
	attempt int
	html    bool
}

// tail buffers the newest lines of a running attempt as encoded events. One goroutine reads and encodes the log for
// all streams.
type tail struct {
	stop    context.CancelFunc
	loop    sync.WaitGroup
	readers int // guarded by tailSet.mu

	mu          sync.Mutex
	startOffset int64      // log offset at which events starts
	events      []byte     // append-only, because readers use it without the lock
	ends        []eventEnd // one per event
	changed     chan struct{}
	err         error // why the tail ended; io.EOF if the attempt ended
}

// eventEnd is the end of an event, as a log offset and as an index into tail.events.
type eventEnd struct {
	offset int64
	at     int
}

// join returns the tail of an attempt's log, and starts it at offset if it does not exist. The caller must call
// leave. The tail stops when its last reader leaves.
func (ts *tailSet) join(ctx context.Context, a fsm.Attempt, offset int64, key tailKey, colours ansi.Colours) (t *tail, leave func()) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t = ts.open[key]
	if t == nil || t.ended() {
		ctx, stop := context.WithCancel(context.WithoutCancel(ctx)) // the tail outlives its first reader
		t = &tail{stop: stop, startOffset: offset, changed: make(chan struct{})}
		t.loop.Go(func() {
			encoder := lineEncoder{html: key.html, colours: colours}
			t.run(ts.reader.lines(ctx, key.job, a, offset, true),
				func(l joblog.Line) ([]byte, error) { return encoder.event(key.attempt, l) })
		})
		if ts.open == nil {
			ts.open = make(map[tailKey]*tail)
		}
		ts.open[key] = t
	}
	t.readers++
	return t, func() { ts.leave(key, t) }
}

func (ts *tailSet) leave(key tailKey, t *tail) {
	ts.mu.Lock()
	t.readers--
	last := t.readers == 0
	if last && ts.open[key] == t {
		delete(ts.open, key)
	}
	ts.mu.Unlock()
	if last {
		t.stop()
		t.loop.Wait()
	}
}

func (t *tail) ended() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err != nil
}

// run encodes lines and appends them until the sequence ends.
func (t *tail) run(lines func(func(joblog.Line, error) bool), event func(joblog.Line) ([]byte, error)) {
	finalErr := io.EOF
	for line, err := range lines {
		var e []byte
		if err == nil {
			e, err = event(line)
		}
		if err != nil {
			finalErr = err
			break
		}
		t.add(e, line.Offset)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = finalErr
	close(t.changed)
}

func (t *tail) add(event []byte, offset int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.events) > maxTail {
		t.dropOlderHalf()
	}
	t.events = append(t.events, event...)
	t.ends = append(t.ends, eventEnd{offset, len(t.events)})
	close(t.changed)
	t.changed = make(chan struct{})
}

// dropOlderHalf discards the older half of the events. It copies the newer half, because readers may still be using
// the old buffer.
func (t *tail) dropOlderHalf() {
	n := len(t.ends) / 2
	lastDropped := t.ends[n]
	t.startOffset = lastDropped.offset
	t.events = append(make([]byte, 0, maxTail+maxTail/4), t.events[lastDropped.at:]...)
	t.ends = slices.Clone(t.ends[n+1:])
	for i := range t.ends {
		t.ends[i].at -= lastDropped.at
	}
}

// after returns the events after offset, and the offset at their end. If there are none yet, changed is closed when
// there may be more. The error is errBehind or the reason why the tail ended.
func (t *tail) after(offset int64) (events []byte, next int64, changed <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if offset < t.startOffset {
		return nil, 0, nil, errBehind
	}
	i, _ := slices.BinarySearchFunc(t.ends, offset+1, func(e eventEnd, want int64) int { return int(e.offset - want) })
	if i == len(t.ends) {
		return nil, 0, t.changed, t.err
	}
	from := 0
	if i > 0 {
		from = t.ends[i-1].at
	}
	last := t.ends[len(t.ends)-1]
	return t.events[from:last.at:last.at], last.offset, nil, nil
}

// lineEncoder encodes the lines of an attempt as server-sent events.
type lineEncoder struct {
	html    bool
	colours ansi.Colours
}

func (e *lineEncoder) event(attempt int, l joblog.Line) ([]byte, error) {
	out := LogLine{
		Attempt: attempt, Time: l.Time, Step: l.Step, Text: l.Text, Offset: l.Offset,
		Partial: l.Partial, Command: l.Command, CommandStep: l.CommandStep,
	}
	if e.html {
		render := e.colours.Line
		if l.Partial {
			render = e.colours.Partial
		}
		out.Text, out.HTML, out.Overwrite = "", render(l.Text), strings.Contains(l.Text, "\r")
	}
	return encodeEvent("line", eventID(attempt, l.Offset), out)
}

// eventID formats a stream position as ATTEMPT/OFFSET.
func eventID(attempt int, offset int64) string {
	return strconv.Itoa(attempt) + "/" + strconv.FormatInt(offset, 10)
}
