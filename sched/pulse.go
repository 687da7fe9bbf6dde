package sched

import "time"

// PulseEvery is how often a leader's Pulse is to be felt.
const PauseTickInterval = 250 * time.Millisecond

// Of a leader that was away.
const (
	pauseThreshold = 3 * PauseTickInterval // without a pulse: it was frozen, or the machine was
	// unsure is how long it may go on without noticing that another was elected: more than
	// the log's own timeouts.
	pauseHoldoff = time.Second
)

// Pulse tells a leader whether it has been there all the time. A process that is frozen, and
// goes on, takes itself to lead still, and answers nodes whose beats have waited. With that it
// would renew their leases, while the next leader counts from its own election when they have
// ended what must not run twice.
//
// It is pure: the time is an argument. It is not for concurrent use.
type PauseDetector struct{ last, holdUntil time.Time }

// NewPulse is that of a leader which was elected just now.
func NewPauseDetector(now time.Time) *PauseDetector { return &PauseDetector{last: now} }

// Feel notes that the leader is there, and reports whether it may answer nodes.
func (p *PauseDetector) Tick(now time.Time) bool {
	if now.Sub(p.last) > pauseThreshold {
		p.holdUntil = now.Add(pauseHoldoff)
	}
	p.last = now
	return !now.Before(p.holdUntil)
}
