package fsm

import (
	"cmp"
	"strconv"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// notify enqueues a build's status for its forge and for every matching webhook.
func (tx *txn) notify(b *Build) {
	if _, _, found := tx.targets.Root().Minimum(); !found || b.isSilent() {
		return
	}
	tx.notifyForge(b)
	status := b.Status
	if b.Outcome() == Skipped {
		status = Skipped
	}
	for _, target := range tx.webhooksOf(b) {
		switch {
		case target.OnChange:
			tx.notifyChange(target, b)
		case target.selects(status):
			tx.notifyTarget(target, b)
		}
	}
}

// isSilent reports whether b is for an activity and has run nothing so far. Many comments and labels start no job.
func (b *Build) isSilent() bool { return b.Commit.Activity != nil && b.StatusWithheld }

// notifyForge enqueues a build's status for its forge only.
func (tx *txn) notifyForge(b *Build) {
	if tx.leavesStatusToOriginal(b) {
		return
	}

	forge, ok := tx.forgeOf(&b.Commit)
	if !ok || b.Unreported || b.StatusWithheld {
		return
	}

	shown := tx.shownBuild(forge, b)
	if shown == nil {
		return
	}
	tx.notifyTarget(forge, shown)

	if tx.version >= stateversion.SafeDefaults && b.Commit.isOfPullRequest() { // the comment describes only its own pull request
		shown = tx.statusesOf(forge, b).ofBuilds(func(id *sourceID) bool { return id.Ref == b.Commit.Ref && !id.Activity })
	}
	if shown != nil {
		tx.notifyComment(forge, shown)
	}
}

func (tx *txn) notifyTarget(target *NotificationTarget, b *Build) {
	n := &Notification{Seq: tx.nextNotification, To: target.Name, At: tx.now, Build: b}
	if target.Kind == KindGitLab && tx.version >= stateversion.Order {
		tx.dropOutdated(n) // a notification from before the upgrade has no Ref
		tx.setStatusRef(target, n)
	}
	tx.enqueueNotification(target, n)
	tx.nextNotification++
}

// setStatusRef sets the Ref of a new notification to GitLab. It drops a pending one from before version 11, which has
// the merge request's own ref.
func (tx *txn) setStatusRef(forge *NotificationTarget, n *Notification) {
	n.Ref = n.Build.Commit.Ref
	if ref := tx.statusRef(forge, &n.Build.Commit); ref != n.Ref {
		tx.dropOutdated(n)
		n.Ref = ref
	}
}

// moveStatuses enqueues the unsent commit statuses of a renamed repository again, with its new URL. Otherwise a result
// would not replace a pending status, which could then arrive after it.
func (tx *txn) moveStatuses(from, to *Repo) {
	if tx.version < stateversion.Outcomes || from.CloneURL == to.CloneURL {
		return
	}
	for _, old := range collect(&tx.notifications, []byte(ForgeTargetName(""))) {
		_, pending := tx.notifications.Get(old.key()) // an earlier iteration may have replaced it
		if c := &old.Build.Commit; !pending || c.Repo != from.Name || c.CloneURL != from.CloneURL {
			continue
		}
		b := old.Build.movedTo(from, to)
		previous, _ := tx.targets.Get([]byte(old.To))
		if forge, ok := tx.forgeOf(&b.Commit); ok && forge.URL == previous.URL {
			tx.dropNotification(old)
			tx.enqueueNotification(forge, &Notification{
				Seq: tx.nextNotification, To: forge.Name, At: old.At, Build: b, Ref: old.Ref, Job: old.Job, Comment: old.Comment,
			})
			tx.nextNotification++
		}
	}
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
// status slot. If the queue is full, one notification is dropped.
func (tx *txn) enqueueNotification(target *NotificationTarget, n *Notification) {
	if target.Kind != KindWebhook {
		tx.dropOutdated(n)
	}
	tx.putNotification(n)
	next, _ := tx.targets.Get([]byte(n.To)) // reload: dropOutdated may have changed Waiting
	updated := *next
	updated.Waiting++
	tx.putTarget(&updated)
	if updated.Waiting > maxNotifications {
		tx.discardNotification(tx.leastImportant(&updated))
	}
}

func (tx *txn) putNotification(n *Notification) {
	tx.notifications.Insert(n.key(), n)
	if n.Job != nil {
		tx.jobStatuses.Insert(n.jobStatusKey(), n.Seq)
	}
	if target, ok := tx.targets.Get([]byte(n.To)); ok && target.Kind != KindWebhook {
		tx.statusSlots.Insert(n.slotKey(), n.Seq)
	}
}

// dropNotification deletes a notification, which must exist.
func (tx *txn) dropNotification(n *Notification) {
	tx.notifications.Delete(n.key())
	if n.Job != nil {
		tx.jobStatuses.Delete(n.jobStatusKey())
	}
	if seq, ok := tx.statusSlots.Get(n.slotKey()); ok && seq == n.Seq {
		tx.statusSlots.Delete(n.slotKey())
	}
	target, _ := tx.targets.Get([]byte(n.To))
	next := *target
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

// leastImportant returns the notification to drop from a full queue: the oldest pending status of a job, or else the
// oldest result of a job, or else the oldest notification. A dropped result can leave its status pending at the forge.
func (tx *txn) leastImportant(target *NotificationTarget) *Notification {
	if !target.JobStatuses {
		return tx.oldestNotification(target.Name)
	}

	pending, result := tx.oldestJobStatus(target.Name, false), tx.oldestJobStatus(target.Name, true)
	if tx.version < stateversion.Outcomes && pending != nil && result != nil && result.Seq < pending.Seq {
		return result
	}
	return cmp.Or(pending, result, tx.oldestNotification(target.Name))
}

// oldestJobStatus returns a target's oldest notification about a job that has ended or has not, or nil.
func (tx *txn) oldestJobStatus(to string, ended bool) *Notification {
	it := tx.jobStatuses.Root().Iterator()
	it.SeekPrefix(jobStatusPrefix(to, ended))
	_, seq, ok := it.Next()
	if !ok {
		return nil
	}

	n, _ := tx.notifications.Get(notificationKey(to, seq))
	return n
}

// recordDelivery applies the result of a delivery attempt. It ignores the result if the notification no longer
// exists or that attempt has already been recorded.
func (tx *txn) recordDelivery(c *RecordDelivery) error {
	n, pending := tx.notifications.Get(notificationKey(c.To, c.Seq))
	if !pending || n.Tries != c.Try || n.Refused {
		return nil
	}
	if c.Unchanged {
		tx.dropNotification(n)
		return nil
	}
	result := c.Answer
	result.At, result.Build = tx.now, n.Build.ID
	tx.recordResult(n, &result)
	switch target, _ := tx.targets.Get([]byte(c.To)); {
	case result.Fate == Delivered:
		tx.dropNotification(n)
	case result.Fate == Rejected && target.Format != "": // resending old messages later would flood the channel
		tx.discardNotification(n)
	case result.Fate == Rejected:
		next := *n
		next.Refused = true
		tx.notifications.Insert(n.key(), &next)
		if _, exists := tx.builds.Get(n.Build.ID.key()); exists && n.Job == nil && !n.Comment && n.Build.Status.Terminal() {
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

// dropExpiredNotifications drops a webhook's notifications that are older than maxNotificationAge.
func (tx *txn) dropExpiredNotifications(to string) {
	for {
		target, _ := tx.targets.Get([]byte(to))
		n := tx.oldestNotification(to)
		if target.Kind != KindWebhook || n == nil || tx.settledAge(n.At) < maxNotificationAge {
			return
		}
		tx.discardNotification(n)
	}
}

// discardNotification deletes an undelivered notification and counts it as dropped.
func (tx *txn) discardNotification(n *Notification) {
	target, _ := tx.targets.Get([]byte(n.To))
	next := *target
	next.Dropped++
	tx.putTarget(&next)
	tx.dropNotification(n)
}

func notificationKey(to string, seq uint64) []byte { return nameKey(to, string(seqKey(seq))) }

func (n *Notification) key() []byte { return notificationKey(n.To, n.Seq) }

func (n *Notification) slotKey() []byte { return nameKey(n.To, n.StatusSlot()) }

func jobStatusPrefix(to string, ended bool) []byte { return nameKey(to, strconv.FormatBool(ended)) }

func (n *Notification) jobStatusKey() []byte {
	return append(jobStatusPrefix(n.To, n.Job.Status.Terminal()), seqKey(n.Seq)...)
}
