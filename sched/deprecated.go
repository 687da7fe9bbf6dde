package sched

import (
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// Deprecated: Use [Dispatcher.ObserveSilence].
//
//go:fix inline
func (d *Dispatcher) Told(silent map[fsm.NodeID]time.Duration) { d.ObserveSilence(silent) }

// Deprecated: Use [Observations].
//
//go:fix inline
type Sight = Observations

// Deprecated: Use [TimeoutTracker].
//
//go:fix inline
type Stopwatch = TimeoutTracker

// Deprecated: Use [NewTimeoutTracker].
//
//go:fix inline
func NewStopwatch() *TimeoutTracker { return NewTimeoutTracker() }

// Deprecated: Use [SilenceReport].
//
//go:fix inline
type Hearsay = SilenceReport

// Deprecated: Use [Leases.SetRestartGrace].
//
//go:fix inline
func (l *Leases) Wait(restart time.Duration) { l.SetRestartGrace(restart) }

// Deprecated: Use [Leases.ObserveProbe].
//
//go:fix inline
func (l *Leases) Answered(id fsm.NodeID, refused bool, now time.Time) {
	l.ObserveProbe(id, refused, now)
}

// Deprecated: Use [Leases.ToProbe].
//
//go:fix inline
func (l *Leases) Absent(now time.Time) []fsm.NodeID { return l.ToProbe(now) }

// Deprecated: Use [Leases.Inherit].
//
//go:fix inline
func (l *Leases) Recall(report SilenceReport, now time.Time) { l.Inherit(report, now) }

// Deprecated: Use [Leases.Disconnected].
//
//go:fix inline
func (l *Leases) Gone(id fsm.NodeID) { l.Disconnected(id) }

// Deprecated: Use [PauseTickInterval].
//
//go:fix inline
const PulseEvery = PauseTickInterval

// Deprecated: Use [PauseDetector].
//
//go:fix inline
type Pulse = PauseDetector

// Deprecated: Use [NewPauseDetector].
//
//go:fix inline
func NewPulse(now time.Time) *PauseDetector { return NewPauseDetector(now) }

// Deprecated: Use [PauseDetector.Tick].
//
//go:fix inline
func (p *PauseDetector) Feel(now time.Time) bool { return p.Tick(now) }

// Deprecated: Use [RegisterNode].
//
//go:fix inline
func Announce(s *fsm.State, hello *link.Hello) []fsm.Command { return RegisterNode(s, hello) }

// Deprecated: Use [UnstartedAttempts].
//
//go:fix inline
func Forgotten(s *fsm.State, hello *link.Hello) []fsm.Command { return UnstartedAttempts(s, hello) }

// Deprecated: Use [AssignmentTracker].
//
//go:fix inline
type Wishes = AssignmentTracker

// Deprecated: Use [NewAssignmentTracker].
//
//go:fix inline
func NewWishes(hello *link.Hello) *AssignmentTracker { return NewAssignmentTracker(hello) }

// Deprecated: Use [AssignmentTracker.Next].
//
//go:fix inline
func (tr *AssignmentTracker) News(s *fsm.State) (*link.Wanted, bool) { return tr.Next(s) }
