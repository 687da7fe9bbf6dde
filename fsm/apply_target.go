package fsm

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

func (tx *txn) setTarget(c *SetNotificationTarget) error {
	next := c.Listener
	class, short, _ := strings.Cut(next.Name, "/")
	if short == "" || next.URL == "" || len(next.Sealed) == 0 || strings.ContainsRune(next.Name, 0) ||
		(class == "webhook") != (next.Kind == KindWebhook) {
		return fmt.Errorf("%w: a notification target requires a name, a URL and a secret", ErrInvalid)
	}
	if tx.version < 3 { // older nodes cannot send notifications
		return ErrVersionTooNew
	}
	old, known := tx.targets.Get([]byte(next.Name))
	if !known && tx.countTargets() >= maxTargets {
		return ErrTooMany
	}
	next.At, next.Waiting, next.Dropped = tx.now, 0, 0
	next.Fails, next.RestUntil, next.Spared, next.Last = 0, time.Time{}, false, nil
	if known {
		next.Waiting, next.Dropped = old.Waiting, old.Dropped
		tx.retryRejected(next.Name)
	}
	tx.putTarget(&next)
	tx.audit(targetAuditEvent(&next, next.By, AuditForgeSet, AuditWebhookSet))
	return nil
}

// retryRejected makes the notifications that a target rejected pending again. It is called when the target is
// reconfigured.
func (tx *txn) retryRejected(to string) {
	for _, n := range tx.notificationsTo(to) {
		if n.Refused {
			next := *n
			next.Refused = false
			next.Tries++
			tx.notifications.Insert(n.key(), &next)
		}
	}
}

func (tx *txn) removeTarget(c *RemoveNotificationTarget) error {
	l, known := tx.targets.Get([]byte(c.Name))
	if !known {
		return nil
	}
	for _, n := range tx.notificationsTo(c.Name) {
		tx.dropNotification(n)
	}
	tx.targets.Delete([]byte(c.Name))
	tx.audit(targetAuditEvent(l, c.By, AuditForgeRemoved, AuditWebhookRemoved))
	return nil
}

func (tx *txn) putTarget(l *NotificationTarget) { tx.targets.Insert([]byte(l.Name), l) }

func (tx *txn) countTargets() (n int) {
	each(tx.targets.Root(), nil, func(*NotificationTarget) { n++ })
	return n
}

func targetAuditEvent(l *NotificationTarget, by string, forge, webhook AuditAction) AuditEvent {
	if l.Kind == KindWebhook {
		forge = webhook
	}
	return AuditEvent{Did: forge, By: by, On: l.Short()}
}

// forgeFor returns the forge whose address is the longest path prefix of a repository's address.
func (tx *txn) forgeFor(address string) (*NotificationTarget, bool) {
	for address != "" {
		if l, ok := tx.targets.Get([]byte(ForgeTargetName(address))); ok {
			return l, true
		}
		address = address[:max(strings.LastIndexByte(address, '/'), 0)]
	}
	return nil, false
}

// matches reports whether a webhook's filters select a build.
func (l *NotificationTarget) matches(b *Build, version uint) bool {
	if len(l.On) > 0 && !slices.Contains(l.On, b.Status) {
		return false
	}
	if version >= sinceSubgroups {
		return l.Repos == "" || MatchRepo(l.Repos, b.Commit.Repo)
	}
	matched, err := path.Match(l.Repos, b.Commit.Repo)
	return l.Repos == "" || matched && err == nil
}
