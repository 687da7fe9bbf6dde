package fsm

import (
	"fmt"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// Limits on the number of caches. Above a limit, the least recently used caches are evicted.
const (
	maxCaches     = 10_000
	maxRepoCaches = 1_000
	// maxUntrustedScopeCaches limits the caches of one pull request, or of the bundles pushed to one branch, so that
	// they cannot evict the repository's own caches.
	maxUntrustedScopeCaches = 100
)

func (tx *txn) saveCache(c *SaveCache) error {
	e := c.Entry
	if e.Repo == "" || e.Scope == "" || e.Key == "" || e.Blob.Digest == "" || strings.ContainsRune(e.Repo+e.Scope+e.Key, 0) {
		return fmt.Errorf("%w: a cache requires a repository, a scope, a key and a blob", ErrInvalid)
	}
	e.Repo = tx.currentName(e.Repo)
	key := nameKey(e.Repo, e.Scope, e.Key)
	if _, ok := tx.caches.Get(key); ok {
		return nil
	}
	e.SavedAt, e.UsedAt = tx.now, tx.now
	tx.putCache(&e)
	untrusted := strings.HasPrefix(e.Scope, "pull/") || strings.HasPrefix(e.Scope, "bundle/")
	if untrusted && tx.version >= 5 { // added in state version 5
		tx.evict(nameKey(e.Repo, e.Scope, ""), maxUntrustedScopeCaches, key)
	}
	tx.evict(nameKey(e.Repo, ""), maxRepoCaches, key)
	if tx.cacheCount > maxCaches {
		tx.evict(nil, maxCaches, key)
	}
	return nil
}

func (tx *txn) putCache(e *CacheEntry) {
	tx.caches.Insert(nameKey(e.Repo, e.Scope, e.Key), e)
	tx.cacheCount++
}

// evict deletes the least recently used caches under prefix until limit remain. It never deletes the cache that was
// just saved.
func (tx *txn) evict(prefix []byte, limit int, saved []byte) {
	for {
		n, oldest := leastRecentlyUsed(tx.caches.Root(), prefix, string(saved))
		if n <= limit || oldest == nil {
			return
		}
		tx.caches.Delete(oldest)
		tx.cacheCount--
	}
}

// leastRecentlyUsed counts the caches under prefix and returns the key of the least recently used cache. The cache
// with the key except is counted but never returned.
func leastRecentlyUsed(caches *iradix.Node[*CacheEntry], prefix []byte, except string) (n int, oldest []byte) {
	it := caches.Iterator()
	it.SeekPrefix(prefix)
	var first *CacheEntry
	for k, e, ok := it.Next(); ok; k, e, ok = it.Next() {
		n++
		if string(k) != except && (first == nil || e.UsedAt.Before(first.UsedAt)) {
			first, oldest = e, k
		}
	}
	return n, oldest
}

func (tx *txn) useCache(c *UseCache) error {
	key := nameKey(c.Repo, c.Scope, c.Key)
	if old, ok := tx.caches.Get(key); ok && tx.now.After(old.UsedAt) {
		next := *old
		next.UsedAt = tx.now
		tx.caches.Insert(key, &next)
	}
	return nil
}

func (tx *txn) dropCache(c *DropCache) error {
	key := nameKey(c.Repo, c.Scope, c.Key)
	if old, ok := tx.caches.Get(key); ok && old.Blob.Digest == c.Digest {
		tx.caches.Delete(key)
		tx.cacheCount--
	}
	return nil
}
