package fsm

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (tx *txn) setTarget(c *SetNotificationTarget) error {
	next := c.Listener
	class, name, _ := strings.Cut(next.Name, "/")
	if name == "" || next.URL == "" || len(next.Sealed) == 0 || strings.ContainsRune(next.Name, 0) ||
		(class == "webhook") != (next.Kind == KindWebhook) {
		return fmt.Errorf("%w: a notification target requires a name, a URL and a secret", ErrInvalid)
	}
	if tx.version < stateversion.Notifications { // older nodes cannot send notifications
		return ErrVersionTooNew
	}
	if next.Connection != nil && tx.version < stateversion.Trust {
		return fmt.Errorf("%w: upgrade all nodes before you connect a forge", ErrVersionTooNew)
	}
	if tx.version < stateversion.Trust && (next.Format != "" || next.OnChange || next.JobStatuses) {
		return fmt.Errorf("%w: upgrade all nodes before you use a chat format, on_change or job statuses", ErrVersionTooNew)
	}
	old, known := tx.targets.Get([]byte(next.Name))
	if !known && tx.countTargets() >= maxTargets {
		return ErrTooMany
	}
	next.At, next.Waiting, next.Dropped = tx.now, 0, 0
	next.Fails, next.RestUntil, next.Spared, next.Last = 0, time.Time{}, false, nil
	next.RateLimitedAt, next.JobTokens = time.Time{}, nil
	next.FailingSince = time.Time{}
	next.RateLimits = nil
	if next.Results = nil; known && next.OnChange {
		next.Results = old.Results
	}
	if known {
		next.Waiting, next.Dropped, next.JobStatuses = old.Waiting, old.Dropped, old.JobStatuses
		next.JobTokens = old.JobTokens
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
	target, known := tx.targets.Get([]byte(c.Name))
	if !known {
		return nil
	}
	for _, n := range tx.notificationsTo(c.Name) {
		tx.dropNotification(n)
	}
	tx.targets.Delete([]byte(c.Name))
	tx.audit(targetAuditEvent(target, c.By, AuditForgeRemoved, AuditWebhookRemoved))
	return nil
}

func (tx *txn) putTarget(target *NotificationTarget) { tx.targets.Insert([]byte(target.Name), target) }

func (tx *txn) countTargets() (n int) {
	each(tx.targets.Root(), nil, func(*NotificationTarget) { n++ })
	return n
}

func targetAuditEvent(target *NotificationTarget, by string, forge, webhook AuditAction) AuditEvent {
	if target.Kind == KindWebhook {
		forge = webhook
	}
	return AuditEvent{Did: forge, By: by, On: target.Short()}
}

// forgeOf returns the forge that gets the statuses of a commit. An SSH URL does not show the forge's web port, so it
// also matches a forge on the same host with any port.
func (tx *txn) forgeOf(c *Commit) (*NotificationTarget, bool) {
	target, ok := tx.forgeFor(c.Address())
	if ok || tx.version < stateversion.Repos || !strings.HasPrefix(c.CloneURL, "ssh://") {
		return target, ok
	}
	host, repo, _ := strings.Cut(c.Address(), "/")
	for _, withPort := range collect(&tx.targets, []byte(ForgeTargetName(host+":"))) {
		hostPort, _, _ := strings.Cut(withPort.Short(), "/")
		if target, ok := tx.forgeFor(hostPort + "/" + repo); ok {
			return target, true
		}
	}
	return nil, false
}

// forgeFor returns the forge whose address is the longest path prefix of a repository's address.
func (tx *txn) forgeFor(address string) (*NotificationTarget, bool) {
	for address != "" {
		if target, ok := tx.targets.Get([]byte(ForgeTargetName(address))); ok {
			return target, true
		}
		address = address[:max(strings.LastIndexByte(address, '/'), 0)]
	}
	return nil, false
}

// webhooksOf returns the webhooks whose repository filter selects a build.
func (tx *txn) webhooksOf(b *Build) []*NotificationTarget {
	return slices.DeleteFunc(collect(&tx.targets, []byte(WebhookTargetName(""))), func(target *NotificationTarget) bool {
		return !target.coversRepo(b.Commit.Repo, tx.version) || tx.isDoctorBuild(b)
	})
}

func (t *NotificationTarget) coversRepo(repo string, version uint) bool {
	if version >= stateversion.Order {
		return t.Repos == "" || MatchRepo(t.Repos, repo)
	}
	matched, err := path.Match(t.Repos, repo)
	return t.Repos == "" || matched && err == nil
}

// selects reports whether a webhook's status filter selects a status.
func (t *NotificationTarget) selects(s Status) bool {
	return len(t.On) == 0 || slices.Contains(t.On, s)
}
