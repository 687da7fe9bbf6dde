package actions

// The archives are entries of the replicated cache index, so package storage repairs, moves and evicts them like caches.
// An entry maps a ref to its last known commit, or a SHA to itself. A failure of the index only causes another fetch.

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/cachekey"
)

// Index is runner.Caches.
type Index interface {
	Find(ctx context.Context, repo string, scopes []string, key string, restore []string) (fsm.CacheEntry, bool, error)
	Save(ctx context.Context, e fsm.CacheEntry) error
	Used(ctx context.Context, e fsm.CacheEntry) error
	Drop(ctx context.Context, e fsm.CacheEntry) error
}

const (
	// publicRepo owns the entries that were fetched without credentials. No repository can have this name.
	publicRepo = "(public actions)"
	// No build has these scopes. The second is in the eviction pool of forks, so a fork cannot evict the entries of
	// other builds.
	trustedScope = "actions"
	forkScope    = "pull/fork/actions"
)

// scopes returns the scopes that the build reads. It writes to the first.
func (c *Client) scopes() []string {
	if c.Work.FromFork() {
		return []string{forkScope, trustedScope}
	}
	return []string{trustedScope}
}

// lookUp returns the newest entry for a ref and its commit, and records the use.
func (c *Client) lookUp(ctx context.Context, src source, ref string) (e fsm.CacheEntry, sha string, ok bool) {
	prefix := cachekey.Action(src.url, ref, "")
	e, ok, err := c.Index.Find(ctx, cmp.Or(src.repo, publicRepo), c.scopes(), prefix, []string{prefix})
	c.warnOfIndex(err)
	if ok && e.Scope == c.scopes()[0] && time.Since(e.UsedAt) > time.Hour {
		c.warnOfIndex(c.Index.Used(ctx, e))
	}
	return e, strings.TrimPrefix(e.Key, prefix), ok
}

// record makes v the commit of a ref.
func (c *Client) record(ctx context.Context, v version, ref string) {
	old, sha, found := c.lookUp(ctx, v.src, ref)
	if found && sha == v.sha && old.Blob.Digest == v.blob.Digest {
		return
	}
	scope := c.scopes()[0]
	if found && old.Scope == scope { // Save replaces no entry
		c.warnOfIndex(c.Index.Drop(ctx, old))
	}
	c.warnOfIndex(c.Index.Save(ctx, fsm.CacheEntry{
		Repo: cmp.Or(v.src.repo, publicRepo), Scope: scope, Key: cachekey.Action(v.src.url, ref, v.sha), Blob: v.blob,
	}))
}

func (c *Client) warnOfIndex(err error) {
	if err != nil {
		c.Logf("warning: cannot use the index of stored actions: %v", err)
	}
}
