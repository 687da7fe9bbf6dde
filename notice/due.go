package notice

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// maxInFlight is the maximum number of concurrent requests to one target.
const maxInFlight = 4

// lane identifies notifications that must be delivered in order.
type lane struct{ target, subject string }

func laneOf(target *fsm.NotificationTarget, n *fsm.Notification) lane {
	if target.Format != "" { // a channel accepts about one message a second, and people read them in order
		return lane{target: target.Name}
	}
	if target.Kind == fsm.KindWebhook {
		return lane{target.Name, n.Build.Key}
	}
	return lane{target.Name, n.StatusSlot()}
}

// Due returns the notifications to post now. busy holds the lanes with a request in flight. next is the time until
// another notification becomes due if the state does not change.
//
// The first attempt of a notification is made immediately, even if the target has just failed. If that attempt
// succeeds, the target's other pending notifications become due.
func Due(s *fsm.State, busy map[lane]bool, now time.Time) (due []*fsm.Notification, next time.Duration) {
	next = time.Hour
	for target := range s.NotificationTargets() {
		wait := target.RestUntil.Sub(now)
		if wait > fsm.MaxRetryAfter { // set by a leader whose clock was ahead
			wait = 0
		}
		if target.Waiting > 0 && wait > 0 {
			next = min(next, wait)
		}
		if wait <= 0 || !target.Spared {
			due = append(due, dueForTarget(target, s, busy, wait > 0)...)
		}
	}
	return due, next
}

// dueForTarget returns the notifications that are due for one target, oldest first.
func dueForTarget(target *fsm.NotificationTarget, s *fsm.State, busy map[lane]bool, backingOff bool) (due []*fsm.Notification) {
	free := maxInFlight
	for b := range busy {
		if b.target == target.Name {
			free--
		}
	}
	var retry *fsm.Notification // after a failure, retry only one notification
	visited := make(map[lane]bool)
	for n := range s.Notifications(target.Name) {
		if len(due) >= free {
			return due
		}
		key := laneOf(target, n)
		switch {
		case n.Refused:
			continue
		case busy[key] || visited[key]:
		case n.Tries == 0 || target.Fails == 0:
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
