package replica

import (
	"io"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// throttleSlice is how long a snapshot is written at a time while the cluster is busy, and how long the writer
	// then sleeps. A snapshot therefore completes even on a node that is always busy.
	throttleSlice = time.Millisecond
	// busyPeriod is how long the cluster counts as busy after an entry. A build causes several entries in a row.
	busyPeriod = 250 * time.Millisecond
)

// throttledWriter slows down snapshot writes while Raft log entries are being applied, because clients are waiting
// for those.
//
// A low-priority thread would not work. While the kernel delays it, it holds one of the Go runtime's processors, and
// a garbage collection makes all other goroutines wait for it.
type throttledWriter struct {
	w     io.Writer
	state func() *fsm.State

	seen       *fsm.State
	busyUntil  time.Time
	sliceStart time.Time
}

func throttle(w io.Writer, state func() *fsm.State) *throttledWriter {
	return &throttledWriter{w: w, state: state, seen: state(), sliceStart: time.Now()}
}

// Write implements io.Writer.
func (t *throttledWriter) Write(b []byte) (int, error) {
	if time.Since(t.sliceStart) >= throttleSlice {
		if s := t.state(); s != t.seen {
			t.seen, t.busyUntil = s, time.Now().Add(busyPeriod)
		}
		if time.Now().Before(t.busyUntil) {
			time.Sleep(throttleSlice)
		}
		t.sliceStart = time.Now()
	}
	return t.w.Write(b)
}
