package fsm

// This file stores the links of repositories to connected forges.

import (
	"cmp"
	"net/url"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	// auditRepoTakenOver reports that a repository was disabled, because another one has its path at the forge.
	auditRepoTakenOver AuditAction = "repo_taken_over"
	// auditRepoReplaced reports that an admin has accepted another repository at the same path of the forge.
	auditRepoReplaced AuditAction = "repo_replaced"
)

// setLink replaces the link of r, unless link is nil.
func (tx *txn) setLink(r *Repo, link *ForgeLink, by string) {
	switch {
	case link == nil:
		return
	case link.ForgeID != "" && r.ForgeID != "" && link.ForgeID != r.ForgeID:
		tx.audit(AuditEvent{Did: auditRepoReplaced, By: by, On: link.ForgeID + " in place of " + r.ForgeID, Repo: r.Name})
	case link.WebhookURL != "":
		tx.audit(AuditEvent{Did: AuditRepoWebhookSet, By: by, On: link.WebhookURL, Repo: r.Name})
	case r.hasWebhook():
		tx.audit(AuditEvent{Did: AuditRepoWebhookRemoved, By: by, On: r.Link.WebhookURL, Repo: r.Name})
	}
	tx.storeLink(r, link)
}

func (r *Repo) hasWebhook() bool { return r.Link != nil && r.Link.WebhookURL != "" }

// lacksLinkedID reports whether c is from a webhook without the ID that the connected forge has confirmed for r, or
// repeats a build of such a webhook. The sender may be a mirror, or a repository that has taken over the path.
func (tx *txn) lacksLinkedID(c *AddBuild, r *Repo, facts RepoFacts) bool {
	if tx.version < stateversion.Outcomes || r.Link == nil || r.ForgeID == "" || facts.ID == r.ForgeID {
		return false
	}
	if c.RetryOf != 0 {
		old, ok := tx.builds.Get(c.RetryOf.key())
		return ok && old.Commit.RepoUnconfirmed
	}
	remote, err := url.Parse(r.CloneURL)
	if err != nil || c.Commit.Forge == "" || c.Commit.Unverified || c.Missed || c.Commit.Event == EventSchedule {
		return false
	}
	return slices.ContainsFunc(collect(&tx.targets, nil), func(t *NotificationTarget) bool {
		_, connected := t.pathOf(remote)
		return connected
	})
}

// storeLink is setLink without the audit event. A nil link ends the link.
func (tx *txn) storeLink(r *Repo, link *ForgeLink) {
	if link == nil || tx.version < stateversion.Outcomes {
		r.Link = link
		return
	}
	// The wait starts with the link and not with the registration, because GitHub's ping arrives before that is stored.
	if r.Link == nil || r.hasWebhook() && r.Link.WebhookURL != link.WebhookURL {
		r.AwaitsWebhook = true
	}
	if link.ForgeID != "" && tx.version >= stateversion.SafeDefaults {
		r.Replaced = false
		r.IdentifiedAt = tx.now
	}
	stored := *link
	stored.ForgeID = ""
	r.Link, r.ForgeID = &stored, cmp.Or(link.ForgeID, r.ForgeID)
	tx.addWebhookRemote(r)
}

// addWebhookRemote creates the remote of a repository with a registered webhook, if there is room. Catch-up then knows
// the existing refs even if the forge sends no webhook for the first push.
func (tx *txn) addWebhookRemote(r *Repo) {
	if _, exists := tx.remotes.Get(nameKey(r.Name)); exists || !r.hasWebhook() || tx.remoteCount >= maxRemotes {
		return
	}
	tx.remotes.Insert(nameKey(r.Name), &Remote{Repo: r.Name, CloneURL: r.CloneURL, Forge: r.Forge})
	tx.remoteCount++
}
