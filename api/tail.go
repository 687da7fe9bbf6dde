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

// errBehind is returned to a follower that the tail has left behind.
var errBehind = errors.New("the tail has dropped what comes next")

const (
	// maxTail is how much of events a tail keeps, in bytes, for followers that are slower
	// than the log.
	maxTail = 1 << 20
	// batchDelay is how long a follower lets lines gather after it has sent some: two hundred
	// that send each line by itself keep a node busy with that alone.
	batchDelay = 25 * time.Millisecond
)

// tailSet are those of the logs that are followed at this node, while somebody does.
type tailSet struct {
	reader *logReader

	mu   sync.Mutex
	open map[tailKey]*tail
}

// tailKey is what followers of one tail have in common.
type tailKey struct {
	job     fsm.JobID
	attempt int
	html    bool
}

// tail is the end of an attempt's log as events, while it is written. One reader makes
// them, for however many follow.
type tail struct {
	stop  context.CancelFunc
	loop  sync.WaitGroup
	users int // under the mutex of tails

	mu      sync.Mutex
	begin   int64      // where in the log the events begin
	events  []byte     // what is there stays as it is while followers send it: more is only appended
	ends    []eventEnd // of each
	changed chan struct{}
	err     error // why there are no more; io.EOF where the attempt has ended
}

// eventEnd is where an event ends, in the log and among the events.
type eventEnd struct {
	offset int64
	at     int
}

// join gives the tail of an attempt's log, which begins at offset where there is none yet.
// Who joins has to leave; the last one ends it.
func (ts *tailSet) join(ctx context.Context, a fsm.Attempt, offset int64, key tailKey, color ansi.Colours) (t *tail, leave func()) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t = ts.open[key]
	if t == nil || t.ended() {
		ctx, stop := context.WithCancel(context.WithoutCancel(ctx)) // it outlives who came first
		t = &tail{stop: stop, begin: offset, changed: make(chan struct{})}
		t.loop.Go(func() {
			encoder := lineEncoder{html: key.html, colours: color}
			t.run(ts.reader.lines(ctx, key.job, a, offset, true), func(l joblog.Line) ([]byte, error) { return encoder.event(key.attempt, l) })
		})
		if ts.open == nil {
			ts.open = make(map[tailKey]*tail)
		}
		ts.open[key] = t
	}
	t.users++
	return t, func() { ts.leave(key, t) }
}

func (ts *tailSet) leave(key tailKey, t *tail) {
	ts.mu.Lock()
	t.users--
	last := t.users == 0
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

// run makes events of lines until there are no more.
func (t *tail) run(lines func(func(joblog.Line, error) bool), event func(joblog.Line) ([]byte, error)) {
	failed := io.EOF
	for line, err := range lines {
		var e []byte
		if err == nil {
			e, err = event(line)
		}
		if err != nil {
			failed = err
			break
		}
		t.add(e, line.Offset)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = failed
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

// dropOlderHalf forgets the older half. Followers may be sending it: the newer one is copied.
func (t *tail) dropOlderHalf() {
	n := len(t.ends) / 2
	lastDropped := t.ends[n]
	t.begin = lastDropped.offset
	t.events = append(make([]byte, 0, maxTail+maxTail/4), t.events[lastDropped.at:]...)
	t.ends = slices.Clone(t.ends[n+1:])
	for i := range t.ends {
		t.ends[i].at -= lastDropped.at
	}
}

// after gives the events behind an offset, and the offset behind them. Where there are
// none yet, changed is closed when that may be otherwise. The error is errBehind, or why
// the tail has ended.
func (t *tail) after(offset int64) (events []byte, next int64, changed <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if offset < t.begin {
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

// lineEncoder makes events of an attempt's lines.
type lineEncoder struct {
	html    bool
	colours ansi.Colours
}

func (w *lineEncoder) event(attempt int, l joblog.Line) ([]byte, error) {
	out := LogLine{
		Attempt: attempt, Time: l.Time, Step: l.Step, Text: l.Text, Offset: l.Offset,
		Partial: l.Partial, Command: l.Command, CommandStep: l.CommandStep,
	}
	if w.html {
		render := w.colours.Line
		if l.Partial {
			render = w.colours.Partial
		}
		out.Text, out.HTML, out.Overwrite = "", render(l.Text), strings.Contains(l.Text, "\r")
	}
	return encodeEvent("line", eventID(attempt, l.Offset), out)
}

// eventID is where a stream stands.
func eventID(attempt int, offset int64) string {
	return strconv.Itoa(attempt) + "/" + strconv.FormatInt(offset, 10)
}
