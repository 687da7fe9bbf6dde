package fsm

import "fmt"

// verifyNotifications checks each target's count of pending notifications, and that no status slot of a forge has
// two notifications.
func (s *State) verifyNotifications() error {
	total, toForges := 0, 0
	for target := range s.NotificationTargets() {
		waiting, last := 0, uint64(0)
		for n := range s.Notifications(target.Name) {
			if n.To != target.Name || n.Seq <= last || n.Seq >= s.nextNotification || n.Build == nil {
				return fmt.Errorf("notification %d to %s has the wrong target or Seq, or no build", n.Seq, target.Name)
			}
			last = n.Seq
			waiting++
			if target.Kind == KindWebhook {
				continue
			}
			toForges++
			if seq, ok := s.statusSlots.Get(n.slotKey()); !ok || seq != n.Seq {
				return fmt.Errorf("notification %d to %s is missing from the index of status slots", n.Seq, target.Name)
			}
		}
		if waiting != target.Waiting || waiting > maxNotifications {
			return fmt.Errorf("%d notifications are pending for %s, but its counter is %d", waiting, target.Name, target.Waiting)
		}
		total += waiting
	}
	if total != s.notifications.Len() || toForges != s.statusSlots.Len() {
		return fmt.Errorf("%d notifications, %d of them to forges, but the trees have %d and %d", total, toForges,
			s.notifications.Len(), s.statusSlots.Len())
	}
	return s.verifyJobStatuses()
}

func (s *State) verifyJobStatuses() error {
	total := 0
	for n := range values(s.notifications) {
		if n.Job == nil {
			continue
		}
		total++
		if _, ok := s.jobStatuses.Get(n.jobStatusKey()); !ok {
			return fmt.Errorf("notification %d to %s is missing from the index of job statuses", n.Seq, n.To)
		}
	}

	if total != s.jobStatuses.Len() {
		return fmt.Errorf("%d notifications are about jobs, but the index has %d", total, s.jobStatuses.Len())
	}
	return nil
}
