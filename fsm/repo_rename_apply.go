package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm/internal/radix"
)

// maxFormerNames limits Repo.FormerNames. Above it, the oldest are dropped.
const maxFormerNames = 10

func (tx *txn) renameRepo(c *RenameRepo) error {
	old, ok := tx.repos.Get(nameKey(c.From))
	if !ok {
		return ErrUnknownRepo
	}
	if err := tx.checkRepoName(c.To, c.From); err != nil {
		return err
	}
	r := *old
	r.Resealed = slices.Concat(old.Resealed, c.Resealed)
	if c.More {
		tx.putRepo(&r)
		return nil
	}
	if c.From != c.To {
		if err := tx.moveSealed(c.From, c.To, r.Resealed); err != nil {
			return err
		}
		r.FormerNames = append(slices.DeleteFunc(slices.Clone(r.FormerNames), func(name string) bool {
			return name == c.To
		}), c.From)
		r.FormerNames = r.FormerNames[max(0, len(r.FormerNames)-maxFormerNames):]
	}
	if c.By != ByWebhook && r.CloneURL != "" {
		r.AddedBy = cmp.Or(r.AddedBy, c.By) // webhooks now find the repository by its URL
	}
	if c.CloneURL != "" && c.CloneURL != r.CloneURL { // the forge has confirmed the move
		r.Replaced = false
	}
	r.Name, r.CloneURL, r.Resealed = c.To, cmp.Or(c.CloneURL, r.CloneURL), nil
	tx.repos.Delete(nameKey(c.From))
	tx.putRepo(&r)
	tx.moveBuilds(old, &r)
	tx.moveStatuses(old, &r)
	tx.renameArchived(old, &r)
	tx.moveRefs(old, &r)
	tx.moveResults(c.From, c.To)
	tx.claimName(c.To, c.By)
	tx.moveGrants(c.From, c.To)
	if c.From == c.To {
		tx.audit(AuditEvent{Did: AuditRepoURLSet, By: c.By, On: r.CloneURL, Repo: c.To})
	} else {
		tx.audit(AuditEvent{Did: AuditRepoRenamed, By: c.By, On: c.From, Repo: c.To})
	}
	return nil
}

// move replaces each value under a repository's name with a copy. change modifies the copy and returns its key.
func move[T any](tree *radix.Txn[*T], repo string, change func(*T) []byte) {
	all := collect(tree, nameKey(repo, ""))
	deleteAll(tree, nameKey(repo, ""))
	for _, old := range all {
		next := *old
		tree.Insert(change(&next), &next)
	}
}

// moveSealed moves secrets and settings. If it fails, it changes nothing.
func (tx *txn) moveSealed(from, to string, values []ResealedValue) error {
	resealed := make(map[string][]byte, len(values))
	for _, v := range values {
		resealed[v.Replaces] = v.Sealed
	}
	for _, s := range collect(&tx.secrets, nameKey(from, "")) {
		if resealed[ResealKey(s.Sealed, to)] == nil {
			return fmt.Errorf("%w: secret %s", ErrRepoChanged, s.Name)
		}
	}
	for _, s := range collect(&tx.settings, nameKey(from, "")) {
		if len(s.Sealed) > 0 && resealed[ResealKey(s.Sealed, to)] == nil {
			return fmt.Errorf("%w: setting %s", ErrRepoChanged, s.Name)
		}
	}
	move(&tx.secrets, from, func(s *Secret) []byte {
		s.Repo, s.Sealed = to, resealed[ResealKey(s.Sealed, to)]
		return nameKey(to, s.Name)
	})
	move(&tx.settings, from, func(s *Setting) []byte {
		s.Repo, s.Sealed = to, resealed[ResealKey(s.Sealed, to)]
		if !slices.Contains(SecretScopes(to), s.AdminOf) { // that admin has no authority over the new groups
			s.AdminOf = to
		}
		return nameKey(to, s.Name)
	})
	return nil
}

// moveTo gives c the name of the repository to. If it has the URL of from, it also gets the URL of to.
func (c *Commit) moveTo(from, to *Repo) {
	if c.Repo = to.Name; c.CloneURL != "" && c.CloneURL == from.CloneURL {
		c.CloneURL = to.CloneURL
	}
}

func (tx *txn) moveBuilds(from, to *Repo) {
	builds := tx.buildsOfRepo(from.Name)
	for _, b := range builds {
		tx.unindexBuild(b)
	}
	for _, old := range builds {
		b := old.movedTo(from, to)
		tx.putBuild(b)
		tx.indexBuild(b)
		for _, job := range collect(&tx.jobs, b.ID.key()) {
			j := *job
			j.Repo = to.Name
			tx.putJob(&j)
		}
	}
}

// moveRefs moves the remote and everything that is stored by ref: heads, schedules and caches.
func (tx *txn) moveRefs(from, to *Repo) {
	if old, ok := tx.remotes.Delete(nameKey(from.Name)); ok {
		remote := *old
		if remote.Repo = to.Name; remote.CloneURL == from.CloneURL {
			remote.CloneURL = to.CloneURL
		}
		tx.remotes.Insert(nameKey(to.Name), &remote)
	}
	move(&tx.heads, from.Name, func(h *Head) []byte {
		h.Repo = to.Name
		return nameKey(h.Repo, h.Ref)
	})
	move(&tx.schedules, from.Name, func(s *Schedule) []byte {
		s.Repo = to.Name
		s.Commit.moveTo(from, to)
		return scheduleKey(s.Repo, s.Branch, &s.Spec)
	})
	if from.Name != to.Name { // caches can outlast the builds of an unrelated repository
		tx.deleteCaches(to.Name)
	}
	move(&tx.caches, from.Name, func(e *CacheEntry) []byte {
		e.Repo = to.Name
		return nameKey(e.Repo, e.Scope, e.Key)
	})
}

// renameInScope returns a copy of scope, which must contain from, with to in its place.
func renameInScope(scope []string, from, to string) []string {
	others := slices.DeleteFunc(slices.Clone(scope), func(name string) bool { return name == from })
	return slices.Insert(others, slices.Index(scope, from), to)
}

// moveScopes updates the tokens and outgoing webhooks that name the repository. Patterns do not change.
func (tx *txn) moveScopes(from, to string) {
	for _, old := range collect(&tx.apiTokens, nil) {
		if slices.Contains(old.Repos, from) {
			token := *old
			token.Repos = renameInScope(old.Repos, from, to)
			tx.apiTokens.Insert(token.Digest, &token)
		}
	}
	for _, old := range collect(&tx.workerTokens, nil) {
		if slices.Contains(old.Repos, from) {
			token := *old
			token.Repos = renameInScope(old.Repos, from, to)
			tx.putWorkerToken(&token)
		}
	}
	for _, old := range collect(&tx.targets, nil) {
		if old.Repos == from || len(old.Results) > 0 {
			target := *old
			if target.Results = renameResults(old.Results, from, to); old.Repos == from {
				target.Repos = to
			}
			tx.putTarget(&target)
		}
	}
}

// dropResealed deletes the values of an unfinished rename, so that none outlasts the key that it is encrypted with.
func (tx *txn) dropResealed(repo string) {
	if old, ok := tx.repos.Get(nameKey(repo)); ok && old.Resealed != nil {
		r := *old
		r.Resealed = nil
		tx.putRepo(&r)
	}
}
