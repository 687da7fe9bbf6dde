package fsm

import (
	"slices"
	"time"
)

// migrateGrants applies earlier renames and removals to the grants that did not follow them.
func (tx *txn) migrateGrants() {
	h := newNameHistory(tx)
	tx.changeGrantSettings(h.changesSince)
	tx.changeConfiguredGrants(h.currentHolder)

	// The remaining grants have always followed renames.
	for _, old := range collect(&tx.apiTokens, nil) {
		token := *old
		token.Repos = mapEntries(old.Repos, h.removalsSince(old.At))
		tx.apiTokens.Insert(token.Digest, &token)
	}
	for _, old := range collect(&tx.workerTokens, nil) {
		token := *old
		token.Repos = mapEntries(old.Repos, h.removalsSince(old.At))
		tx.putWorkerToken(&token)
	}
	for _, old := range collect(&tx.targets, nil) {
		target := *old
		target.Repos = h.removalsSince(old.At)(old.Repos)
		tx.putTarget(&target)
	}
	for _, e := range h.events { // a rule has no time, so it keeps a name that is in use again
		if _, inUse := tx.repos.Get(nameKey(e.Repo)); e.Did == AuditRepoRemoved && !inUse {
			tx.moveAllowRules(e.Repo, e.Repo+removedSuffix)
		}
	}
}

// nameHistory finds the repository that had a name at some time.
type nameHistory struct {
	tx     *txn
	events []*AuditEvent // renames and removals, oldest first
	start  time.Time     // earlier events have left the audit log
}

func newNameHistory(tx *txn) nameHistory {
	h := nameHistory{tx: tx}
	all := collect(&tx.auditEvents, nil)
	if len(all) > 0 && all[0].Seq > 1 {
		h.start = all[0].At
	}

	h.events = slices.DeleteFunc(all, func(e *AuditEvent) bool {
		return e.Did != AuditRepoRenamed && e.Did != AuditRepoRemoved
	})
	return h
}

// changesSince follows the renames and removals after a time.
func (h nameHistory) changesSince(at time.Time) nameChange {
	return func(name string) string {
		if at.Before(h.start) {
			if r := h.formerHolder(name, at); r != nil {
				return r.Name
			}
		}

		for _, e := range h.events {
			switch {
			case !e.At.After(at):
			case e.Did == AuditRepoRenamed && e.On == name:
				name = e.Repo
			case h.endsGrants(e, name):
				return name + removedSuffix
			}
		}
		return h.tx.currentName(name)
	}
}

// formerHolder returns the renamed repository that had a name at a time when its present holder did not exist, or nil.
func (h nameHistory) formerHolder(name string, at time.Time) *Repo {
	if holder, ok := h.tx.repos.Get(nameKey(name)); ok && !holder.CreatedAt.After(at) {
		return nil
	}
	return h.tx.findRepo(func(r *Repo) bool { return slices.Contains(r.FormerNames, name) && !r.CreatedAt.After(at) })
}

// currentHolder is the change for a grant of unknown age. A name that is in use stays with its repository.
func (h nameHistory) currentHolder(name string) string {
	name = h.tx.currentName(name)
	if _, inUse := h.tx.repos.Get(nameKey(name)); inUse {
		return name
	}
	return h.removalsSince(time.Time{})(name)
}

// removalsSince follows the removals after a time.
func (h nameHistory) removalsSince(at time.Time) nameChange {
	return func(name string) string {
		if slices.ContainsFunc(h.events, func(e *AuditEvent) bool { return e.At.After(at) && h.endsGrants(e, name) }) {
			return name + removedSuffix
		}
		return name
	}
}

// endsGrants reports whether an event is a removal that ends the grants of a name. A repository that was added again with
// the same URL keeps them, so that an upgrade does not stop it. So does one that may have brought them along in a rename.
func (h nameHistory) endsGrants(e *AuditEvent, name string) bool {
	if e.Did != AuditRepoRemoved || e.Repo != name {
		return false
	}

	holder, inUse := h.tx.repos.Get(nameKey(name))
	return !inUse || holder.CloneURL != e.On && len(holder.FormerNames) == 0
}
