package fsm

import "fmt"

// verifyNotifications checks each target's count of pending notifications, and that no status slot of a forge has
// two notifications.
func (s *State) verifyNotifications() error {
	all, placed := 0, 0
	for l := range s.NotificationTargets() {
		waiting, last := 0, uint64(0)
		for n := range s.Notifications(l.Name) {
			if n.To != l.Name || n.Seq <= last || n.Seq >= s.nextNotification || n.Build == nil {
				return fmt.Errorf("notification %d to %s has the wrong target or Seq, or no build", n.Seq, l.Name)
			}
			last = n.Seq
			waiting++
			if l.Kind == KindWebhook {
				continue
			}
			placed++
			if seq, ok := s.statusSlots.Get(n.slotKey()); !ok || seq != n.Seq {
				return fmt.Errorf("notification %d to %s is missing from the index of status slots", n.Seq, l.Name)
			}
		}
		if waiting != l.Waiting || waiting > maxNotifications {
			return fmt.Errorf("%d notifications are pending for %s, but its counter is %d", waiting, l.Name, l.Waiting)
		}
		all += waiting
	}
	if all != s.notifications.Len() || placed != s.statusSlots.Len() {
		return fmt.Errorf("%d notifications, %d of them to forges, but the trees have %d and %d", all, placed,
			s.notifications.Len(), s.statusSlots.Len())
	}
	return nil
}
