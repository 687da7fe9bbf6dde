package sched

import "time"

// PauseTickInterval is how often a leader must call PauseDetector.Tick.
const PauseTickInterval = 250 * time.Millisecond

const (
	pauseThreshold = 3 * PauseTickInterval // a longer gap between ticks means the process or host was paused
	// pauseHoldoff is how long a resumed leader may take to notice that it was replaced. It exceeds the Raft
	// timeouts.
	pauseHoldoff = time.Second
)

// PauseDetector detects that the leader's process was paused. A resumed process still believes that it is the
// leader. If it responded to queued heartbeats, it would renew the nodes' leases. That is unsafe, because the next
// leader assumes that those leases expire, and exclusive jobs stop, a fixed time after its own election.
//
// PauseDetector takes the time as an argument. It is not safe for concurrent use.
type PauseDetector struct{ last, holdUntil time.Time }

// NewPauseDetector returns a PauseDetector for a leader that was elected at now.
func NewPauseDetector(now time.Time) *PauseDetector { return &PauseDetector{last: now} }

// Tick records that the process is running, and reports whether it may respond to heartbeats.
func (p *PauseDetector) Tick(now time.Time) bool {
	if now.Sub(p.last) > pauseThreshold {
		p.holdUntil = now.Add(pauseHoldoff)
	}
	p.last = now
	return !now.Before(p.holdUntil)
}
