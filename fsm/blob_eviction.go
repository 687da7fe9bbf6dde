package fsm

// This file decides which caches and results are evicted. Each pool has its own limits, so a build evicts only the
// entries of builds like itself. With one shared limit and priorities, old entries of branches would leave no room for
// pull requests.

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// pool is a class of caches or results whose builds are equally trusted.
type pool int

const (
	poolProtected pool = iota // protected refs
	poolRefs                  // other branches and tags
	poolChanges               // the repository's own pull requests, `narwhal push`, and commits or inputs that a user chose
	poolForks
	poolCount
)

// poolOf returns the pool for a cache scope that builds of the given trust level write.
func poolOf(level TrustLevel, cacheScope string) pool {
	switch {
	case level == TrustFork:
		return poolForks
	case isUntrustedCacheScope(cacheScope):
		return poolChanges
	case level == TrustProtected:
		return poolProtected
	}
	return poolRefs
}

// isUntrustedCacheScope reports whether a scope belongs to a pull request or to commits that are not on their ref.
func isUntrustedCacheScope(scope string) bool {
	return strings.HasPrefix(scope, "pull/") || strings.HasPrefix(scope, "bundle/")
}

// cachePool returns the pool of a cache, from the lowest trust level that can write its scope.
func (p policy) cachePool(e *CacheEntry) pool {
	level := TrustRepository
	switch {
	case strings.HasPrefix(e.Scope, forkCachePrefix):
		level = TrustFork
	case strings.HasPrefix(e.Scope, "refs/") && matchRef(p.protectedRefs(e.Repo), e.Scope):
		level = TrustProtected
	}
	return poolOf(level, e.Scope)
}

func (r *JobResult) pool() pool {
	level, cacheScope, _ := strings.Cut(r.Scope, ":")
	return poolOf(TrustLevel(level), cacheScope)
}

// idleAfter is the time since its last use after which an entry is evicted first, whichever repository owns it.
const idleAfter = 7 * 24 * time.Hour

// evictable is a cache or a result.
type evictable struct {
	key    []byte
	repo   string
	pool   pool
	size   int
	usedAt time.Time
}

// excess returns the keys to delete so that each pool fits in its limit.
func (tx *txn) excess(entries []evictable, limit func(pool) int) (keys [][]byte) {
	var pools [poolCount][]evictable
	for _, e := range entries {
		if tx.version < stateversion.Outcomes { // one pool, in LRU order
			e.pool, e.repo = poolProtected, ""
		}
		pools[e.pool] = append(pools[e.pool], e)
	}
	for p, members := range pools {
		keys = append(keys, excessOfPool(members, limit(pool(p)), tx.now)...)
	}
	return keys
}

// excessOfPool returns the keys to delete so that the sizes of the other entries total at most limit. Idle entries go
// first. Then the repository that uses the most loses its least recently used entry, so that no repository can evict
// the entries of a smaller one.
func excessOfPool(entries []evictable, limit int, now time.Time) (keys [][]byte) {
	total, used := 0, make(map[string]int)
	for _, e := range entries {
		total += e.size
		used[e.repo] += e.size
	}
	if total <= limit {
		return nil
	}
	slices.SortStableFunc(entries, func(a, b evictable) int { return a.usedAt.Compare(b.usedAt) })
	for total > limit {
		i := 0
		if now.Sub(entries[0].usedAt) <= idleAfter {
			most := slices.Max(slices.Collect(maps.Values(used)))
			i = slices.IndexFunc(entries, func(e evictable) bool { return used[e.repo] == most })
		}
		e := entries[i]
		keys = append(keys, e.key)
		total -= e.size
		used[e.repo] -= e.size
		entries = slices.Delete(entries, i, i+1)
	}
	return keys
}
