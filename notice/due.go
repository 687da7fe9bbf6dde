package notice

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// atATime is how many notices are on their way to a listener at most.
const maxInFlight = 4

// lane is what notices share that must not overtake each other.
type lane struct{ target, subject string }

func laneOf(l *fsm.Listener, n *fsm.Notice) lane {
	if l.Kind == fsm.KindWebhook {
		return lane{l.Name, n.Build.Key}
	}
	return lane{l.Name, n.Place()}
}

// Due are the notices to post now, where those of the busy lanes are on their way. Next is
// how long nothing else becomes due, unless the state changes.
//
// What was never tried is posted at once, also to a listener that has just failed: it may
// be back, and then all the others follow.
func Due(s *fsm.State, busy map[lane]bool, now time.Time) (due []*fsm.Notice, next time.Duration) {
	next = time.Hour
	for l := range s.Listeners() {
		wait := l.RestUntil.Sub(now)
		if wait > fsm.MaxSpare { // by a clock that was ahead
			wait = 0
		}
		if l.Waiting > 0 && wait > 0 {
			next = min(next, wait)
		}
		if wait <= 0 || !l.Spared {
			due = append(due, dueForTarget(l, s, busy, wait > 0)...)
		}
	}
	return due, next
}

// dueTo are those to one listener, the oldest first.
func dueForTarget(l *fsm.Listener, s *fsm.State, busy map[lane]bool, backingOff bool) (due []*fsm.Notice) {
	free := maxInFlight
	for b := range busy {
		if b.target == l.Name {
			free--
		}
	}
	var retry *fsm.Notice // after a failure one is tried once more, not all
	visited := make(map[lane]bool)
	for n := range s.Notices(l.Name) {
		if len(due) >= free {
			return due
		}
		key := laneOf(l, n)
		switch {
		case n.Refused:
			continue
		case busy[key] || visited[key]:
		case n.Tries == 0 || l.Fails == 0:
			due = append(due, n)
		case !backingOff && (retry == nil || n.Tries < retry.Tries):
			retry = n
		}
		visited[key] = true
	}
	if retry != nil && len(due) < free {
		due = append(due, retry)
	}
	return due
}
