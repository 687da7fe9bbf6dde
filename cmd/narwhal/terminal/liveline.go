package terminal

import (
	"fmt"
	"sync"
	"time"
)

// Live is a progress line that is redrawn in place. It prints nothing unless the stream is a terminal.
type Live struct {
	out Stream

	mu       sync.Mutex
	text     string // the latest text
	shown    bool
	lastDraw time.Time   // time of the latest draw
	timer    *time.Timer // draws a text that was set too soon after lastDraw
}

// NewLive returns an empty progress line on out.
func NewLive(out Stream) *Live { return &Live{out: out} }

const redrawInterval = 100 * time.Millisecond

// Set changes the text of the line. The line is redrawn at most once per redrawInterval.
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
			if l.timer != nil { // nil if Clear was called in the meantime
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

// Clear erases the line, so that other output can follow. It does nothing if l is nil.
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

// Bar returns a progress bar for done out of total.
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
