package fsm

// This file connects builds to their repositories.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// resolveRepo returns c as the repository's record requires it, and the facts that the webhook reported about the
// repository. Those are not stored in the build.
func (tx *txn) resolveRepo(c *AddBuild) (*AddBuild, RepoFacts) {
	next, facts := *c, c.Commit.Facts
	next.Commit.Facts = RepoFacts{}
	if tx.version < stateversion.Repos {
		return &next, RepoFacts{}
	}
	host := hostname(c.Commit.CloneURL)
	r, ok := tx.repos.Get(nameKey(c.Commit.Repo))
	if !ok && facts.ID != "" { // the webhook may have been in a queue while the repository was renamed
		r = tx.findRepo(func(r *Repo) bool {
			return r.ForgeID == facts.ID && r.Host() == host && slices.Contains(r.FormerNames, c.Commit.Repo)
		})
	}
	if !ok && r == nil && c.Missed {
		r, _ = tx.repos.Get(nameKey(tx.currentName(c.Commit.Repo)))
	}
	if r == nil {
		if other := tx.otherSpelling(c.Commit.Repo); other != nil && other.acceptsWebhook(&c.Commit) {
			r = other
		}
	}
	if r == nil {
		return &next, facts
	}
	if c.Commit.Bundle == "" && r.CloneURL != "" && (r.AddedBy != "" || !ok) {
		next.Commit.CloneURL = r.CloneURL
	}
	if next.Commit.Repo = r.Name; c.Key == c.Commit.Key() {
		next.Key = next.Commit.Key()
	}
	if hostname(next.Commit.CloneURL) != host { // the webhook describes a repository on another server
		facts, next.Commit.Forge = RepoFacts{}, r.Forge
	}
	if tx.lacksLinkedID(c, r, facts) {
		facts, next.Commit.RepoUnconfirmed = RepoFacts{}, true
	}
	if tx.version >= stateversion.SafeDefaults && r.AddedBy != "" && !r.hasAddress(c.Commit.CloneURL) {
		facts.ID = "" // of a mirror, or of the repository at an old path
	}
	return &next, facts
}

// otherSpelling returns the repository whose name is another spelling of name. It returns nil if there is none, or if
// a repository has exactly that name.
func (tx *txn) otherSpelling(name string) *Repo {
	if _, ok := tx.repos.Get(nameKey(name)); ok || tx.version < stateversion.Outcomes {
		return nil
	}
	return tx.findRepo(func(r *Repo) bool { return sameRepoName(r.Name, name) })
}

// acceptsWebhook reports whether c is from a forge's webhook for r, whose name may have another letter case. Such a
// webhook has the signature that r requires. Other senders were authorized only for the name that they gave.
func (r *Repo) acceptsWebhook(c *Commit) bool {
	sameLocation := r.CloneURL == "" || c.Address() == Commit{CloneURL: r.CloneURL}.Address()
	return c.Forge != "" && !c.Unverified && strings.EqualFold(r.Name, c.Repo) && (sameLocation || r.AddedBy != "")
}

// checkSpelling rejects a build that would create a second repository under another spelling of a name. That
// repository would have none of the first one's settings.
func (tx *txn) checkSpelling(name string) error {
	if r := tx.otherSpelling(name); r != nil {
		return fmt.Errorf("%w: %s is another spelling of the repository %s; use that name", ErrInvalid, name, r.Name)
	}
	return nil
}

// checkPolledRepo rejects a missed push if its repository was removed, or got another URL, while its remote was read.
// resolved is the result of resolveRepo for c.
func (tx *txn) checkPolledRepo(c, resolved *AddBuild) error {
	if !c.Missed || tx.version < stateversion.Repos {
		return nil
	}
	from, to := &c.Commit, &resolved.Commit
	_, exists := tx.repos.Get(nameKey(to.Repo))
	movedAtForge := from.Repo != to.Repo && server(from.CloneURL) == server(to.CloneURL)
	if !exists || from.CloneURL != to.CloneURL && !movedAtForge {
		return fmt.Errorf("%w: %s was removed or has another URL", ErrUnknownRepo, from.Repo)
	}
	return nil
}

// recordRepo creates or updates the repository of a new build.
func (tx *txn) recordRepo(b *Build) {
	if tx.version < stateversion.Repos {
		return
	}
	c := &b.Commit
	r, ok := tx.repos.Get(nameKey(c.Repo))
	fromWebhook := c.Forge != "" && !c.Unverified && !b.Missed && isPush(b.Key, c)
	moved := ok && fromWebhook && r.AddedBy == "" && (r.CloneURL != c.CloneURL || r.Forge != c.Forge)
	if ok && !moved && (r.CloneURL != "" || c.CloneURL == "") {
		return
	}
	tx.claimName(c.Repo, b.By)
	next := tx.repoOrNew(c.Repo, b.CreatedAt)
	if server(next.CloneURL) == server(c.CloneURL) || !tx.hasCredentials(c.Repo) {
		if next.Host() != hostname(c.CloneURL) || tx.version >= stateversion.SafeDefaults && !next.hasAddress(c.CloneURL) {
			next.ForgeID = ""
		}
		next.CloneURL, next.Forge = c.CloneURL, c.Forge
	}
	tx.putRepo(&next)
}

// pipelinePath returns the PipelinePath of a new build. old is the build whose plan it reuses, or nil.
func (tx *txn) pipelinePath(b, old *Build) string {
	if old != nil && old.Jobs > 1 {
		return old.Commit.PipelinePath
	}
	if setting, ok := tx.settings.Get(nameKey(b.Commit.Repo, settingPipelinePath)); ok {
		return setting.Value
	}
	return ""
}

// hasCredentials reports whether a repository has credentials, which a webhook must not redirect to another server.
func (tx *txn) hasCredentials(repo string) bool {
	_, hasToken := tx.settings.Get(nameKey(repo, settingCloneCredentials))
	_, hasKey := tx.settings.Get(nameKey(repo, settingDeployKey))
	return hasToken || hasKey
}

// recordFacts stores what the webhook of a build reported about its repository.
func (tx *txn) recordFacts(b *Build, facts RepoFacts) {
	old, ok := tx.repos.Get(nameKey(b.Commit.Repo))
	if !ok || facts == (RepoFacts{}) || b.RetryOf != 0 || b.Commit.Unverified || old.Host() != hostname(b.Commit.CloneURL) {
		return
	}
	r := *old
	r.DefaultBranch, r.Forge = cmp.Or(facts.DefaultBranch, r.DefaultBranch), cmp.Or(b.Commit.Forge, r.Forge)

	switch {
	case facts.ID == "" || facts.ID == r.ForgeID:
	case tx.version < stateversion.SafeDefaults:
		if !tx.hasForgeID(r.Host(), facts.ID) {
			r.ForgeID = facts.ID
		}
	case r.ForgeID == "" && r.hasAddress(b.Commit.CloneURL) && !r.isNewerThan(&b.Commit):
		tx.observeForgeID(&r, facts.ID)
	}

	if tx.version >= stateversion.SafeDefaults {
		r.IsFork = cmp.Or(facts.IsFork, r.IsFork)
		r.Private = cmp.Or(facts.Private, r.Private)
	}

	hasNewFlags := r.IsFork != old.IsFork || r.Private != old.Private
	if hasNewFlags || r.DefaultBranch != old.DefaultBranch || r.ForgeID != old.ForgeID || r.Forge != old.Forge {
		tx.updateRepo(&r)
	}
}

// polledRemote returns the remote that a poll of cloneURL updates. It creates the remote of a polled repository that
// has had no push.
func (tx *txn) polledRemote(repo, cloneURL string) (*Remote, bool) {
	remote, ok := tx.remotes.Get(nameKey(repo))
	if ok && remote.CloneURL == cloneURL {
		return remote, true
	}
	r, known := tx.repos.Get(nameKey(repo))
	if !known || r.CloneURL != cloneURL || !tx.isPolled(repo) {
		return nil, false
	}
	if !ok {
		tx.remoteCount++
	}
	remote = &Remote{Repo: repo, CloneURL: cloneURL, Forge: r.Forge, PushedAt: tx.now}
	tx.remotes.Insert(nameKey(repo), remote)
	return remote, true
}

func (tx *txn) isPolled(repo string) bool {
	_, ok := tx.settings.Get(nameKey(repo, settingPoll))
	return ok
}

// evictsBefore reports whether remote a is evicted before b. Polled remotes go last, because a poll needs their heads.
func (tx *txn) evictsBefore(a, b *Remote) bool {
	if polled := tx.isPolled(b.Repo); polled != tx.isPolled(a.Repo) {
		return polled
	}
	return a.PushedAt.Before(b.PushedAt)
}

// currentName returns the name that a repository has now. A job that was running during a rename reports the old one.
func (tx *txn) currentName(name string) string {
	if _, ok := tx.repos.Get(nameKey(name)); ok {
		return name
	}
	if r := tx.findRepo(func(r *Repo) bool { return slices.Contains(r.FormerNames, name) }); r != nil {
		return r.Name
	}
	return name
}
