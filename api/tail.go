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
func (all *tailSet) join(ctx context.Context, a fsm.Attempt, offset int64, of tailKey, color ansi.Colours) (f *tail, leave func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	f = all.open[of]
	if f == nil || f.ended() {
		ctx, stop := context.WithCancel(context.WithoutCancel(ctx)) // it outlives who came first
		f = &tail{stop: stop, begin: offset, changed: make(chan struct{})}
		f.loop.Go(func() {
			said := lineEncoder{html: of.html, colours: color}
			f.run(all.reader.lines(ctx, of.job, a, offset, true), func(l joblog.Line) ([]byte, error) { return said.event(of.attempt, l) })
		})
		if all.open == nil {
			all.open = make(map[tailKey]*tail)
		}
		all.open[of] = f
	}
	f.users++
	return f, func() { all.leave(of, f) }
}

func (all *tailSet) leave(of tailKey, f *tail) {
	all.mu.Lock()
	f.users--
	last := f.users == 0
	if last && all.open[of] == f {
		delete(all.open, of)
	}
	all.mu.Unlock()
	if last {
		f.stop()
		f.loop.Wait()
	}
}

func (f *tail) ended() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err != nil
}

// run makes events of lines until there are no more.
func (f *tail) run(lines func(func(joblog.Line, error) bool), event func(joblog.Line) ([]byte, error)) {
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
		f.add(e, line.Offset)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = failed
	close(f.changed)
}

func (f *tail) add(event []byte, offset int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.events) > maxTail {
		f.dropOlderHalf()
	}
	f.events = append(f.events, event...)
	f.ends = append(f.ends, eventEnd{offset, len(f.events)})
	close(f.changed)
	f.changed = make(chan struct{})
}

// dropOlderHalf forgets the older half. Followers may be sending it: the newer one is copied.
func (f *tail) dropOlderHalf() {
	n := len(f.ends) / 2
	gone := f.ends[n]
	f.begin = gone.offset
	f.events = append(make([]byte, 0, maxTail+maxTail/4), f.events[gone.at:]...)
	f.ends = slices.Clone(f.ends[n+1:])
	for i := range f.ends {
		f.ends[i].at -= gone.at
	}
}

// after gives the events behind an offset, and the offset behind them. Where there are
// none yet, changed is closed when that may be otherwise. The error is errBehind, or why
// the tail has ended.
func (f *tail) after(offset int64) (events []byte, next int64, changed <-chan struct{}, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if offset < f.begin {
		return nil, 0, nil, errBehind
	}
	i, _ := slices.BinarySearchFunc(f.ends, offset+1, func(e eventEnd, want int64) int { return int(e.offset - want) })
	if i == len(f.ends) {
		return nil, 0, f.changed, f.err
	}
	from := 0
	if i > 0 {
		from = f.ends[i-1].at
	}
	last := f.ends[len(f.ends)-1]
	return f.events[from:last.at:last.at], last.offset, nil, nil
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
