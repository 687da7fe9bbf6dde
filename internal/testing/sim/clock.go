package sim

import (
	"container/heap"
	"time"
)

// event is an action scheduled for a virtual time. Events with the same time run in the order in which they were
// scheduled.
type event struct {
	at  time.Duration
	seq uint64
	run func()
}

// eventQueue is a heap of pending events.
type eventQueue []event

func (q eventQueue) Len() int { return len(q) }

func (q eventQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}

func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }

// Push implements heap.Interface.
func (q *eventQueue) Push(x any) { *q = append(*q, x.(event)) }

// Pop implements heap.Interface.
func (q *eventQueue) Pop() any {
	old := *q
	last := old[len(old)-1]
	old[len(old)-1] = event{}
	*q = old[:len(old)-1]
	return last
}

// after schedules run for d from now.
func (w *world) after(d time.Duration, run func()) {
	w.lastSeq++
	heap.Push(&w.queue, event{at: w.now + max(d, 0), seq: w.lastSeq, run: run})
}

// between returns a random duration in [lo, hi].
func (w *world) between(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(w.rng.Int64N(int64(hi-lo)+1))
}

func (w *world) chance(p float64) bool { return w.rng.Float64() < p }

// startTime returns the true time at the start of a run. It is chosen so that schedules become due while faults are
// being injected.
func startTime() time.Time { return time.Date(2026, 1, 1, 0, 0, 40, 0, time.UTC) }

// after schedules run on the member's own clock. run is skipped if the process has ended by then, and delayed while
// it is frozen.
func (m *member) after(d time.Duration, run func()) {
	gen := m.gen
	m.w.after(time.Duration(float64(d)/m.clockRate), func() {
		m.whenRunning(func() {
			if m.up && m.gen == gen {
				run()
			}
		})
	})
}

// mono returns the member's monotonic time, which runs at its own rate and never steps.
func (m *member) mono() time.Time {
	return startTime().Add(time.Duration(float64(m.w.now) * m.clockRate))
}

// wall returns the member's wall-clock time, which faults can step.
func (m *member) wall() time.Time { return startTime().Add(m.w.now + m.wallOffset) }
