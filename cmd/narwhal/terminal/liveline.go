package terminal

import (
	"fmt"
	"sync"
	"time"
)

// Live is a line that changes while something is waited for: at a terminal only.
type Live struct {
	out Stream

	mu       sync.Mutex
	text     string // as it was set last
	shown    bool
	lastDraw time.Time   // when it was drawn
	timer    *time.Timer // draws what came too soon after that
}

// NewLive makes one, with nothing in it.
func NewLive(out Stream) *Live { return &Live{out: out} }

const redrawInterval = 100 * time.Millisecond

// Set shows a text in the line, soon.
func (l *Live) Set(format string, args ...any) {
	if l.out.Width == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = fmt.Sprintf(format, args...)
	switch wait := redrawInterval - time.Since(l.lastDraw); {
	case l.timer != nil:
	case wait <= 0:
		l.draw()
	default:
		l.timer = time.AfterFunc(wait, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.timer != nil { // else it was cleared
				l.timer = nil
				l.draw()
			}
		})
	}
}

func (l *Live) draw() {
	l.shown, l.lastDraw = true, time.Now()
	fmt.Fprintf(l.out, "\r\x1b[K%s", shorten(Plain(l.text), max(l.out.Width-1, minColumnWidth)))
}

// Clear takes the line away, for what is printed next.
func (l *Live) Clear() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
	if l.shown {
		fmt.Fprint(l.out, "\r\x1b[K")
		l.shown, l.lastDraw = false, time.Time{}
	}
}

// Bar draws how much of something is done.
func Bar(done, total int64) string {
	const width = 20
	filled := int64(0)
	if total > 0 {
		filled = min(done, total) * width / total
	}
	bar := make([]rune, width)
	for i := range bar {
		bar[i] = '·'
		if int64(i) < filled {
			bar[i] = '█'
		}
	}
	return string(bar)
}
