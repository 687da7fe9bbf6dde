package replica

import (
	"io"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// stint is how long a snapshot is written at a time while the cluster is busy, and how long
	// it gives way then: a node that is always busy ends it, too.
	throttleSlice = time.Millisecond
	// busyFor is how long after an entry more are expected: a build takes several.
	busyFor = 250 * time.Millisecond
)

// paced has who writes a snapshot give way while entries are applied, since those are waited for.
//
// A thread of lower priority would not do: while the kernel has it wait, it keeps one of the Go
// runtime's processors, and the garbage collector waits for it with all the others.
type throttledWriter struct {
	w     io.Writer
	state func() *fsm.State

	seen       *fsm.State
	busyUntil  time.Time // until when
	sliceStart time.Time // this stint
}

func throttle(w io.Writer, state func() *fsm.State) *throttledWriter {
	return &throttledWriter{w: w, state: state, seen: state(), sliceStart: time.Now()}
}

// Write implements io.Writer.
func (p *throttledWriter) Write(b []byte) (int, error) {
	if time.Since(p.sliceStart) >= throttleSlice {
		if s := p.state(); s != p.seen {
			p.seen, p.busyUntil = s, time.Now().Add(busyFor)
		}
		if time.Now().Before(p.busyUntil) {
			time.Sleep(throttleSlice)
		}
		p.sliceStart = time.Now()
	}
	return p.w.Write(b)
}
