package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Limits on the number of caches in each pool.
const (
	maxCaches     = 10_000
	maxRepoCaches = 1_000
	// maxUntrustedScopeCaches limits the caches of one pull request, or of the bundles pushed to one branch, so that
	// they cannot evict the other caches of their pool.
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
	if isUntrustedCacheScope(e.Scope) && tx.version >= stateversion.Replacement {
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

// evict deletes caches under prefix until each pool has at most limit. It never deletes the cache that was just saved.
func (tx *txn) evict(prefix []byte, limit int, saved []byte) {
	var entries []evictable
	p, it := tx.policy(), tx.caches.Root().Iterator()
	it.SeekPrefix(prefix)
	for key, e, ok := it.Next(); ok; key, e, ok = it.Next() {
		entry := evictable{key: key, repo: e.Repo, pool: p.cachePool(e), size: 1, usedAt: e.UsedAt}
		if bytes.Equal(key, saved) {
			entry.usedAt = tx.now.Add(time.Nanosecond) // after the others that were used at this time
		}
		entries = append(entries, entry)
	}
	for _, key := range tx.excess(entries, func(pool) int { return limit }) {
		tx.caches.Delete(key)
		tx.cacheCount--
	}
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

// deleteCaches deletes all caches of a repository.
func (tx *txn) deleteCaches(repo string) {
	prefix := nameKey(repo, "")
	tx.cacheCount -= len(collect(&tx.caches, prefix))
	deleteAll(&tx.caches, prefix)
}

func (tx *txn) clearRepo(c *ClearRepo) error {
	if _, ok := tx.repos.Get(nameKey(c.Name)); !ok {
		return ErrUnknownRepo
	}
	var cleared []string
	if c.Caches {
		tx.deleteCaches(c.Name)
		cleared = append(cleared, "caches")
	}
	if c.Results {
		deleteAll(&tx.results, nameKey(c.Name, ""))
		cleared = append(cleared, "results")
	}
	if len(cleared) == 0 {
		return fmt.Errorf("%w: select caches, results or both", ErrInvalid)
	}
	tx.audit(AuditEvent{Did: AuditRepoCleared, By: c.By, On: strings.Join(cleared, " and "), Repo: c.Name})
	return nil
}
