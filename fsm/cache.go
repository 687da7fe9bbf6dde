package fsm

import (
	"iter"
	"slices"
	"time"
)

// CacheEntry is a cache that was saved under a key.
type CacheEntry struct {
	Repo  string `json:"repo"`
	Scope string `json:"scope"` // whose builds may read it: see CacheScopes
	Key   string `json:"key"`
	Blob  Blob   `json:"blob"` // tar, zstd
	// SavedAt is when its first byte counted; an entry never changes after.
	SavedAt time.Time `json:"saved_at"`
	UsedAt  time.Time `json:"used_at"` // at most an hour behind
}

// CacheScopes are the scopes of a commit's caches: what it may read, and first
// among them the one that it writes. Each ref has its own and reads the main
// branch's, a pull request its base's before that, and what was pushed as a bundle its
// branch's: whoever may push to some branch decides what that one restores, and no other.
func (s *State) CacheScopes(c Commit) []string {
	if s.version < 4 { // caches are kept where a leader of before looks for them
		return sharedScopes(c)
	}
	scopes := []string{c.Ref}
	switch {
	case c.Event == EventPullRequest && c.Base != "":
		scopes = []string{"pull/" + c.Ref, "refs/heads/" + c.Base}
	case c.Event == EventPullRequest:
		scopes = []string{"pull/" + c.Ref}
	case c.Bundle != "":
		scopes = []string{"bundle/" + c.Ref, c.Ref}
	}
	if trunk := s.defaultBranch(c.Repo); !slices.Contains(scopes, trunk) {
		scopes = append(scopes, trunk)
	}
	return scopes
}

// trunk is a repository's main branch: master where that is known and main is not. Which one
// the forge takes for the default nobody tells.
func (s *State) defaultBranch(repo string) string {
	const main, master = "refs/heads/main", "refs/heads/master"
	if _, ok := s.heads.Get(nameKey(repo, main)); ok {
		return main
	}
	if _, ok := s.heads.Get(nameKey(repo, master)); ok {
		return master
	}
	return main
}

// sharedScopes have all but pull requests share one.
func sharedScopes(c Commit) []string {
	const shared = "repo"
	if c.Event == EventPullRequest {
		return []string{"pull/" + c.Ref, shared}
	}
	return []string{shared}
}

// Cache finds what a job restores: the entry of its key in the first scope that
// has it, else for each restore key in turn the newest whose key begins with it,
// the scopes again in their order.
func (s *State) Cache(repo string, scopes []string, key string, restore []string) (CacheEntry, bool) {
	for _, scope := range scopes {
		if e, ok := s.caches.Get(nameKey(repo, scope, key)); ok {
			return *e, true
		}
	}
	for _, prefix := range restore {
		for _, scope := range scopes {
			if e, ok := s.newestCache(nameKey(repo, scope, prefix)); ok {
				return *e, true
			}
		}
	}
	return CacheEntry{}, false
}

func (s *State) newestCache(prefix []byte) (newest *CacheEntry, ok bool) {
	it := s.caches.Root().Iterator()
	it.SeekPrefix(prefix)
	for _, e, more := it.Next(); more; _, e, more = it.Next() {
		if newest == nil || e.SavedAt.After(newest.SavedAt) {
			newest = e
		}
	}
	return newest, newest != nil
}

// Caches yields all caches, by repository, scope and key.
func (s *State) Caches() iter.Seq[*CacheEntry] { return values(s.caches) }
