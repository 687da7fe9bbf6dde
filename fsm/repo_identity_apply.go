package fsm

// This file disables a repository if another one has taken over its path at the forge. It covers the repositories that
// no connected forge confirms. For the others, the plan job asks that forge; see lacksLinkedID.

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// hasAddress reports whether a forge's URL is for the repository at r's clone URL. An SSH URL lacks the forge's web port
// and path prefix.
func (r *Repo) hasAddress(cloneURL string) bool {
	address := Commit{CloneURL: cloneURL}.Address()
	if strings.HasPrefix(r.CloneURL, "ssh:") {
		return r.Host() == hostname(cloneURL) && strings.HasSuffix(address, "/"+strings.ToLower(r.Path()))
	}
	return address == Commit{CloneURL: r.CloneURL}.Address()
}

// checkForgeID compares the ID in the webhook of c with the recorded one, and may disable the repository. resolved is
// the result of resolveRepo for c. Neither a request, nor a mirror, nor the replay of an old webhook can disable it.
func (tx *txn) checkForgeID(c, resolved *AddBuild) error {
	r, ok := tx.repos.Get(nameKey(resolved.Commit.Repo))
	if !ok || tx.version < stateversion.SafeDefaults {
		return nil
	}

	sent := &c.Commit
	fromForge := c.RetryOf == 0 && !sent.Unverified && r.hasAddress(sent.CloneURL)
	differs := sent.Facts.ID != "" && r.ForgeID != "" && sent.Facts.ID != r.ForgeID
	if fromForge && differs && !resolved.Commit.RepoUnconfirmed && !r.Replaced {
		if r.isNewerThan(sent) {
			return fmt.Errorf("%w: the webhook is from an earlier repository at the path of %s", ErrInvalid, r.Name)
		}

		next := *r
		tx.observeForgeID(&next, sent.Facts.ID)
		tx.putRepo(&next)
		r = &next
	}

	if r.Replaced {
		return tx.policy().checkRepoEnabled(r.Name)
	}
	return nil
}

// isNewerThan reports whether r has got its URL or ID after the webhook of c arrived.
func (r *Repo) isNewerThan(c *Commit) bool {
	return !c.ReceivedAt.IsZero() && c.ReceivedAt.Before(r.IdentifiedAt)
}

// observeForgeID updates r with the ID that its forge has reported for its URL. It does not record an ID that another
// repository on the host has, so that one repository's webhooks cannot claim the identity of another.
func (tx *txn) observeForgeID(r *Repo, id string) {
	switch {
	case id == r.ForgeID, r.Replaced:
	case r.ForgeID != "":
		r.Replaced = true
		tx.audit(AuditEvent{Did: auditRepoTakenOver, On: id + " in place of " + r.ForgeID, Repo: r.Name})
	case !tx.hasForgeID(r.Host(), id):
		r.ForgeID = id
		r.IdentifiedAt = tx.now
	}
}

// hasForgeID reports whether a repository on a host has an ID.
func (tx *txn) hasForgeID(host, id string) bool {
	return tx.findRepo(func(r *Repo) bool { return r.ForgeID == id && r.Host() == host }) != nil
}

// resetForgeID makes r accept whichever repository is at its URL now.
func (tx *txn) resetForgeID(r *Repo) {
	r.ForgeID = ""
	r.Replaced = false
	if tx.version >= stateversion.SafeDefaults {
		r.IdentifiedAt = tx.now
	}
}
