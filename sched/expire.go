package sched

import (
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// How much longer than its timeout a job may take before the leader says that it is
// over: its node, which ends it, is given the time to, and to keep what it leaves.
const (
	timeoutSlack = time.Minute
	uploadSlack  = 15 * time.Minute
)

// planTime is how long a plan may take, which has no timeout of its own: its node
// bounds each of the few fetches that it is made of to minutes.
const planTimeout = 2 * time.Hour

// startTime is how long an attempt may take to begin: to check out, to pull images and to
// have its services ready. Its node bounds each of these, and the calls to its engine, and
// is the first to say so.
const startTimeout = 3 * time.Hour

// timeout is how long an attempt of the job may run; 0 is any time.
func timeout(j *fsm.Job) time.Duration {
	if j.Spec == nil {
		return planTimeout
	}
	return j.Spec.Timeout
}

func slack(j *fsm.Job) time.Duration {
	if j.Spec == nil {
		return 0
	}
	if len(j.Spec.Cache) > 0 || j.Spec.Artifacts != nil {
		return uploadSlack
	}
	return timeoutSlack
}

// lap is what is measured of an attempt: how long it takes to begin, then how long it runs.
type phase struct {
	ref     fsm.AttemptRef
	started bool
}

// limit is how long the lap may take; 0 is any time.
func (p phase) limit(j *fsm.Job) time.Duration {
	switch t := timeout(j); {
	case !p.started:
		return startTimeout
	case t <= 0:
		return 0
	default:
		return t + slack(j)
	}
}

// over is what ends an attempt whose lap has taken too long. One that has not begun is its
// node's failure, and is tried elsewhere.
func (p phase) timeoutCommand(j *fsm.Job) fsm.Command {
	if !p.started {
		return fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: p.ref,
			Message: fmt.Sprintf("its node has not begun it within %s", startTimeout)}}
	}
	return fsm.Command{ExpireAttempt: &fsm.ExpireAttempt{Ref: p.ref,
		Message: fmt.Sprintf("its time of %s was up, and its node has not ended it", timeout(j))}}
}

// Stopwatch measures how long attempts take. Like leases it is the leader's memory
// and starts afresh with every leader: a clock that steps, or a machine that slept,
// must not end every job of the cluster.
//
// It is pure: the time is an argument. It is not for concurrent use.
type TimeoutTracker struct {
	since map[phase]time.Time // when this leader first saw it
}

// NewStopwatch has seen nothing yet.
func NewTimeoutTracker() *TimeoutTracker { return &TimeoutTracker{} }

// Overdue ends the attempts that take too long though their node has not ended them,
// and says when the next one will; zero where none will.
func (w *TimeoutTracker) Overdue(s *fsm.State, now time.Time) (end []fsm.Command, next time.Time) {
	since := make(map[phase]time.Time, len(w.since))
	for j := range s.AllPlaced() {
		a, _ := j.Current()
		p := phase{ref: j.Ref(a), started: !a.StartedAt.IsZero()}
		limit := p.limit(j)
		if limit == 0 {
			continue
		}
		start, ok := w.since[p]
		if !ok {
			start = now
		}
		since[p] = start
		deadline := start.Add(limit)
		if deadline.After(now) {
			next = earliest(next, deadline)
			continue
		}
		end = append(end, p.timeoutCommand(j))
	}
	w.since = since
	return end, next
}
