package notice

// A schedule can build one commit for months, and GitHub accepts only 1,000 statuses for a commit and name. So the
// status of a scheduled build or of its job is sent only if it changes the result that the forge shows.
//
// The record of those results is in the leader's memory, because only the sender gets the responses. If an entry is
// missing, one more build sends its statuses.

import (
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/codepr/narwhal/fsm"
)

const maxScheduleStatuses = 20_000

// scheduleSlot identifies a commit status at a forge. It has no address, because after a rename two addresses can lead
// to one status.
type scheduleSlot struct {
	target        string
	configured    int64 // reconfiguring a target makes it get every status again
	sha, ref, job string
}

// shownStatus is the last status that was delivered for a slot. It applies only to the address that it was sent to.
type shownStatus struct {
	address string
	state   fsm.Status
}

func newScheduleStatuses() *lru.Cache[scheduleSlot, shownStatus] {
	cache, _ := lru.New[scheduleSlot, shownStatus](maxScheduleStatuses) // fails only if the size is not positive
	return cache
}

// scheduleSlotOf returns the slot of a notification. ok is false unless it is the commit status of a schedule.
func scheduleSlotOf(target *fsm.NotificationTarget, n *fsm.Notification) (_ scheduleSlot, ok bool) {
	if target.Kind == fsm.KindWebhook || n.Build.Commit.Event != fsm.EventSchedule {
		return scheduleSlot{}, false
	}
	slot := scheduleSlot{target: target.Name, configured: target.At.UnixNano(), sha: n.Build.Commit.SHA, ref: n.Ref}
	if n.Job != nil {
		slot.job = n.Job.Name
	}
	return slot, true
}

// unchanged reports whether n is a schedule's status that need not be sent: the forge has the same result, or n has no
// result yet and the forge has any status.
func (nt *Notifier) unchanged(target *fsm.NotificationTarget, n *fsm.Notification) bool {
	slot, ok := scheduleSlotOf(target, n)
	if !ok {
		return false
	}
	shown, known := nt.schedules.Get(slot)
	state := nt.statusOf(n).State
	return known && shown.address == n.Build.Commit.Address() && (state == shown.state || !state.Terminal())
}

// recordScheduleStatus records the result of a request, if it was for a schedule's status.
func (nt *Notifier) recordScheduleStatus(target *fsm.NotificationTarget, n *fsm.Notification, result fsm.DeliveryResult) {
	slot, ok := scheduleSlotOf(target, n)
	switch {
	case !ok:
	case result.Fate == fsm.Delivered:
		nt.schedules.Add(slot, shownStatus{n.Build.Commit.Address(), nt.statusOf(n).State})
	default: // the forge may have stored it
		nt.schedules.Remove(slot)
	}
}
