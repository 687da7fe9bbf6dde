package fsm

import (
	"iter"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// CacheEntry is a cache that was saved under a key.
type CacheEntry struct {
	Repo  string `json:"repo"`
	Scope string `json:"scope"` // determines which builds may read it; see CacheScopes
	Key   string `json:"key"`
	Blob  Blob   `json:"blob"` // tar, zstd
	// SavedAt is when the entry was created. Its content never changes afterwards.
	SavedAt time.Time `json:"saved_at"`
	UsedAt  time.Time `json:"used_at"` // may lag by up to an hour
}

// CacheScopes returns the cache scopes that a commit may read. The commit writes only to the first.
//
// Each ref has its own scope and falls back to the default branch. A pull request first falls back to its base
// branch, and a bundle to the branch it was pushed for. A user who can push to one branch therefore cannot affect
// what other branches restore.
func (s *State) CacheScopes(c Commit) []string {
	if s.version < stateversion.AwaitingApproval { // use the scopes that an older leader searches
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
	if trunk := s.DefaultRef(c.Repo); !slices.Contains(scopes, trunk) {
		scopes = append(scopes, trunk)
	}
	return scopes
}

// sharedScopes returns the scopes before state version 4: everything except pull requests shares one scope.
func sharedScopes(c Commit) []string {
	const shared = "repo"
	if c.Event == EventPullRequest {
		return []string{"pull/" + c.Ref, shared}
	}
	return []string{shared}
}

// Cache returns the entry that a job restores. It first looks for the exact key in each scope. Otherwise it tries
// each restore key in each scope, in order, and returns the newest entry whose key has that prefix.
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

// CachesWithPrefix returns the entries whose keys start with prefix, in the order of scopes.
func (s *State) CachesWithPrefix(repo string, scopes []string, prefix string) (all []CacheEntry) {
	for _, scope := range scopes {
		each(s.caches.Root(), nameKey(repo, scope, prefix), func(e *CacheEntry) { all = append(all, *e) })
	}
	return all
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

// Caches yields all caches, ordered by repository, scope and key.
func (s *State) Caches() iter.Seq[*CacheEntry] { return values(s.caches) }
