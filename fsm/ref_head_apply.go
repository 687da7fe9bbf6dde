package fsm

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// recordHead records the commit of a push as the head of its ref. missed is true if the push was found on the remote
// and no webhook reported it.
func (tx *txn) recordHead(b *Build, missed bool) {
	p := &b.Commit
	if tx.version < stateversion.Heads {
		return
	}
	tx.recheckDeployments(p.Repo) // a forced push makes the commits that it replaces older
	if p.Event != EventPush && p.Event != EventTag || p.Branch() == "" && p.Tag() == "" || b.RetryOf != 0 || p.fromFork() || p.CloneURL == "" {
		return
	}
	if strings.ContainsRune(p.Repo+p.Ref, 0) {
		return
	}
	next := Remote{Repo: p.Repo, CloneURL: p.CloneURL, Forge: p.Forge, PushedAt: tx.now}
	old, ok := tx.remotes.Get(nameKey(p.Repo))
	switch {
	case ok && missed:
		next = *old
	case ok && p.Unverified: // only a webhook changes a repository's remote
		next = *old
		next.PushedAt = tx.now
	case ok:
		next.Looked = old.Looked
		next.Restored = old.Restored
	case missed:
		return // the remote has been evicted in the meantime
	default:
		tx.remoteCount++
	}
	tx.remotes.Insert(nameKey(p.Repo), &next)
	repoHeads := 0
	if _, exists := tx.heads.Get(nameKey(p.Repo, p.Ref)); !exists {
		repoHeads = tx.countHeads(p.Repo)
	}
	tx.putHead(&Head{Repo: p.Repo, Ref: p.Ref, SHA: p.SHA}, repoHeads)
	tx.evictRemotes()
}

// putHead stores a head, unless it is new and its repository is at MaxRepoHeads. repoHeads is the repository's
// current number of heads.
func (tx *txn) putHead(h *Head, repoHeads int) (added bool) {
	key := nameKey(h.Repo, h.Ref)
	if _, exists := tx.heads.Get(key); !exists {
		if repoHeads >= MaxRepoHeads {
			return false
		}
		tx.headCount++
		added = true
	}
	tx.heads.Insert(key, h)
	return added
}

func (tx *txn) dropHead(repo, ref string) {
	if _, existed := tx.heads.Delete(nameKey(repo, ref)); existed {
		tx.headCount--
	}
}

func (tx *txn) countHeads(repo string) (n int) {
	each(tx.heads.Root(), nameKey(repo, ""), func(*Head) { n++ })
	return n
}

// evictRemotes evicts the least recently pushed remotes, with their heads, until the limits are met. It never evicts
// the remote that was just pushed to.
func (tx *txn) evictRemotes() {
	for tx.remoteCount > maxRemotes || tx.headCount > maxHeads && tx.remoteCount > 1 {
		var oldest *Remote
		each(tx.remotes.Root(), nil, func(r *Remote) {
			if oldest == nil || tx.evictsBefore(r, oldest) {
				oldest = r
			}
		})
		var refs []string
		each(tx.heads.Root(), nameKey(oldest.Repo, ""), func(h *Head) { refs = append(refs, h.Ref) })
		for _, ref := range refs {
			tx.dropHead(oldest.Repo, ref)
		}
		tx.remotes.Delete(nameKey(oldest.Repo))
		tx.remoteCount--
	}
}

func each[T any](root *radix.Node[T], prefix []byte, do func(T)) {
	it := root.Iterator()
	it.SeekPrefix(prefix)
	for _, v, ok := it.Next(); ok; _, v, ok = it.Next() {
		do(v)
	}
}

// auditRefsRecorded reports the first listing of a remote, whose refs are stored without builds.
const auditRefsRecorded AuditAction = "refs_recorded"

// updateRefs applies the result of polling a remote.
func (tx *txn) updateRefs(c *UpdateRefs) error {
	r, ok := tx.polledRemote(c.Repo, c.CloneURL)
	if !ok {
		return nil
	}
	repoHeads := tx.countHeads(c.Repo)
	for _, update := range c.Heads {
		current := ""
		if h, ok := tx.heads.Get(nameKey(c.Repo, update.Ref)); ok {
			current = h.SHA
		}
		if current != update.Was || current == update.SHA || strings.ContainsRune(update.Ref, 0) {
			continue
		}
		if update.SHA != "" {
			if tx.putHead(&Head{Repo: c.Repo, Ref: update.Ref, SHA: update.SHA}, repoHeads) {
				repoHeads++
			}
			continue
		}
		tx.forgetRef(c.Repo, update.Ref)
		tx.dropHead(c.Repo, update.Ref)
		repoHeads--
		if branch, ok := strings.CutPrefix(update.Ref, "refs/heads/"); ok {
			if err := tx.dropSchedules(&DropSchedules{Repo: c.Repo, Branch: branch, By: ByCatchUp}); err != nil {
				return err
			}
		}
	}
	if c.Done && (!r.Looked || r.Restored) {
		next := *r
		next.Looked = true
		next.Restored = false
		tx.remotes.Insert(nameKey(c.Repo), &next)
		if !r.Looked && tx.version >= stateversion.Outcomes && len(c.Heads) > 0 && repoHeads > 1 {
			refs := fmt.Sprintf("%d existing branches and tags", repoHeads)
			tx.audit(AuditEvent{Did: auditRefsRecorded, By: ByCatchUp, On: refs, Repo: c.Repo})
		}
	}
	tx.evictRemotes()
	return nil
}
