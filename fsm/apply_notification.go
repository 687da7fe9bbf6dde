package fsm

import "time"

// notify enqueues a build's status for its forge and for every matching webhook.
func (tx *txn) notify(b *Build) {
	if _, _, found := tx.targets.Root().Minimum(); !found {
		return
	}
	tx.notifyForge(b)
	var to []*NotificationTarget
	each(tx.targets.Root(), []byte(WebhookTargetName("")), func(l *NotificationTarget) {
		if l.matches(b, tx.version) {
			to = append(to, l)
		}
	})
	for _, l := range to {
		tx.notifyTarget(l, b)
	}
}

// notifyForge enqueues a build's status for its forge only.
func (tx *txn) notifyForge(b *Build) {
	if forge, ok := tx.forgeFor(b.Commit.Address()); ok && !b.Unreported {
		tx.notifyTarget(forge, b)
	}
}

func (tx *txn) notifyTarget(l *NotificationTarget, b *Build) {
	n := &Notification{Seq: tx.nextNotification, To: l.Name, At: tx.now, Build: b}
	if l.Kind == KindGitLab && tx.version >= sinceRefStatus {
		tx.dropOutdated(n) // a notification from before the upgrade has no Ref
		n.Ref = b.Commit.Ref
	}
	tx.enqueueNotification(l, n)
	tx.nextNotification++
}

// dropOutdated drops the pending notification for the same status slot as n, if there is one.
func (tx *txn) dropOutdated(n *Notification) {
	if seq, pending := tx.statusSlots.Get(n.slotKey()); pending {
		if old, ok := tx.notifications.Get(notificationKey(n.To, seq)); ok {
			tx.dropNotification(old)
		}
	}
}

// enqueueNotification adds n to a target's queue. For a forge, n replaces the pending notification for the same
// status slot. If the queue is full, the oldest notification is dropped.
func (tx *txn) enqueueNotification(l *NotificationTarget, n *Notification) {
	if l.Kind != KindWebhook {
		tx.dropOutdated(n)
	}
	tx.putNotification(n)
	next, _ := tx.targets.Get([]byte(n.To)) // reload: dropOutdated may have changed Waiting
	counted := *next
	counted.Waiting++
	if counted.Waiting > maxNotifications {
		counted.Dropped++
		tx.putTarget(&counted)
		tx.dropNotification(tx.oldestNotification(n.To))
		return
	}
	tx.putTarget(&counted)
}

func (tx *txn) putNotification(n *Notification) {
	tx.notifications.Insert(n.key(), n)
	if l, ok := tx.targets.Get([]byte(n.To)); ok && l.Kind != KindWebhook {
		tx.statusSlots.Insert(n.slotKey(), n.Seq)
	}
}

// dropNotification deletes a notification, which must exist.
func (tx *txn) dropNotification(n *Notification) {
	tx.notifications.Delete(n.key())
	if seq, ok := tx.statusSlots.Get(n.slotKey()); ok && seq == n.Seq {
		tx.statusSlots.Delete(n.slotKey())
	}
	l, _ := tx.targets.Get([]byte(n.To))
	next := *l
	next.Waiting--
	tx.putTarget(&next)
}

// notificationsTo returns a target's pending notifications as a slice, so that the caller can modify the tree while
// iterating.
func (tx *txn) notificationsTo(name string) (all []*Notification) {
	each(tx.notifications.Root(), nameKey(name, ""), func(n *Notification) { all = append(all, n) })
	return all
}

// oldestNotification returns a target's oldest pending notification, or nil.
func (tx *txn) oldestNotification(to string) *Notification {
	it := tx.notifications.Root().Iterator()
	it.SeekPrefix(nameKey(to, ""))
	_, n, _ := it.Next()
	return n
}

// recordDelivery applies the result of a delivery attempt. It ignores the result if the notification no longer
// exists or that attempt has already been recorded.
func (tx *txn) recordDelivery(c *RecordDelivery) error {
	n, pending := tx.notifications.Get(notificationKey(c.To, c.Seq))
	if !pending || n.Tries != c.Try || n.Refused {
		return nil
	}
	result := c.Answer
	result.At, result.Build = tx.now, n.Build.ID
	tx.recordResult(c.To, &result)
	switch result.Fate {
	case Delivered:
		tx.dropNotification(n)
	case Rejected:
		next := *n
		next.Refused = true
		tx.notifications.Insert(n.key(), &next)
		if _, kept := tx.builds.Get(n.Build.ID.key()); kept && n.Build.Status.Terminal() {
			tx.record(n.Build.ID, wholeBuild, result.Code, TimelineNotifyRejected)
		}
	default:
		next := *n
		next.Tries++
		tx.notifications.Insert(n.key(), &next)
		tx.dropExpiredNotifications(c.To)
	}
	return nil
}

// recordResult stores a target's latest delivery result. After a failure it backs off exponentially.
func (tx *txn) recordResult(name string, a *DeliveryResult) {
	l, _ := tx.targets.Get([]byte(name))
	next := *l
	next.Last = a
	next.Fails, next.RestUntil, next.Spared = 0, time.Time{}, false
	if a.Fate == DeliveryFailed {
		next.Fails = l.Fails + 1
		delay := min(firstNotifyBackoff<<min(l.Fails, 10), MaxBackoff)
		if a.Spare > 0 {
			next.Spared = true
			delay = max(delay, min(a.Spare, MaxRetryAfter))
		}
		next.RestUntil = tx.now.Add(delay)
	}
	tx.putTarget(&next)
}

// dropExpiredNotifications drops a webhook's notifications that are older than maxNotificationAge.
func (tx *txn) dropExpiredNotifications(to string) {
	for {
		l, _ := tx.targets.Get([]byte(to))
		n := tx.oldestNotification(to)
		if l.Kind != KindWebhook || n == nil || tx.now.Sub(n.At) < maxNotificationAge {
			return
		}
		next := *l
		next.Dropped++
		tx.putTarget(&next)
		tx.dropNotification(n)
	}
}

func notificationKey(to string, seq uint64) []byte { return nameKey(to, string(seqKey(seq))) }

func (n *Notification) key() []byte { return notificationKey(n.To, n.Seq) }

func (n *Notification) slotKey() []byte { return nameKey(n.To, n.StatusSlot()) }
