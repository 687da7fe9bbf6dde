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
				return fmt.Errorf("notice %d to %s is kept elsewhere", n.Seq, l.Name)
			}
			last = n.Seq
			waiting++
			if l.Kind == KindWebhook {
				continue
			}
			placed++
			if seq, ok := s.statusSlots.Get(n.slotKey()); !ok || seq != n.Seq {
				return fmt.Errorf("notice %d to %s is not found by its place", n.Seq, l.Name)
			}
		}
		if waiting != l.Waiting || waiting > maxNotifications {
			return fmt.Errorf("%d notices wait for %s, it says %d", waiting, l.Name, l.Waiting)
		}
		all += waiting
	}
	if all != s.notifications.Len() || placed != s.statusSlots.Len() {
		return fmt.Errorf("%d notices, %d of them to forges; kept are %d and %d", all, placed, s.notifications.Len(), s.statusSlots.Len())
	}
	return nil
}
