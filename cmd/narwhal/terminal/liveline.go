package terminal

import (
	"fmt"
	"sync"
	"time"
)

// Live is a line that changes while something is waited for: at a terminal only.
type Live struct {
	out Stream

	mu    sync.Mutex
	text  string // as it was set last
	shown bool
	last  time.Time   // when it was drawn
	due   *time.Timer // draws what came too soon after that
}

// NewLive makes one, with nothing in it.
func NewLive(out Stream) *Live { return &Live{out: out} }

const redraw = 100 * time.Millisecond

// Set shows a text in the line, soon.
func (l *Live) Set(format string, args ...any) {
	if l.out.Width == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = fmt.Sprintf(format, args...)
	switch wait := redraw - time.Since(l.last); {
	case l.due != nil:
	case wait <= 0:
		l.draw()
	default:
		l.due = time.AfterFunc(wait, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.due != nil { // else it was cleared
				l.due = nil
				l.draw()
			}
		})
	}
}

func (l *Live) draw() {
	l.shown, l.last = true, time.Now()
	fmt.Fprintf(l.out, "\r\x1b[K%s", shorten(Plain(l.text), max(l.out.Width-1, narrowest)))
}

// Clear takes the line away, for what is printed next.
func (l *Live) Clear() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.due != nil {
		l.due.Stop()
		l.due = nil
	}
	if l.shown {
		fmt.Fprint(l.out, "\r\x1b[K")
		l.shown, l.last = false, time.Time{}
	}
}

// Bar draws how much of something is done.
func Bar(done, all int64) string {
	const wide = 20
	full := int64(0)
	if all > 0 {
		full = min(done, all) * wide / all
	}
	drawn := make([]rune, wide)
	for i := range drawn {
		drawn[i] = '·'
		if int64(i) < full {
			drawn[i] = '█'
		}
	}
	return string(drawn)
}
