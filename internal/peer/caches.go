package peer

import (
	"context"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// CacheIndex reads and updates the leader's index of job caches. It implements runner.Caches. Each call gives up after
// leaderTimeout, and the job then continues without the cache.
type CacheIndex struct{ client *Client }

// Caches returns the leader's cache index.
func (c *Client) Caches() CacheIndex { return CacheIndex{c} }

// Find returns the entry that matches key or, failing that, one of the restore prefixes.
func (c CacheIndex) Find(
	ctx context.Context, repo string, scopes []string, key string, restore []string,
) (e fsm.CacheEntry, found bool, err error) {
	request := api.CacheRequest{Find: &api.FindCache{Repo: repo, Scopes: scopes, Key: key, Restore: restore}}
	found, err = c.client.callLeader(ctx, api.CachePath, request, &e)
	return e, found, err
}

// Save adds an entry.
func (c CacheIndex) Save(ctx context.Context, e fsm.CacheEntry) error {
	return c.update(ctx, api.CacheRequest{Save: &fsm.SaveCache{Entry: e}})
}

// Used records that a job has restored an entry.
func (c CacheIndex) Used(ctx context.Context, e fsm.CacheEntry) error {
	return c.update(ctx, api.CacheRequest{Use: &fsm.UseCache{Repo: e.Repo, Scope: e.Scope, Key: e.Key}})
}

// Drop deletes an entry.
func (c CacheIndex) Drop(ctx context.Context, e fsm.CacheEntry) error {
	drop := fsm.DropCache{Repo: e.Repo, Scope: e.Scope, Key: e.Key, Digest: e.Blob.Digest}
	return c.update(ctx, api.CacheRequest{Drop: &drop})
}

// SetHolders records the holders of an entry's blob. It does nothing if the entry has been deleted or replaced.
func (c CacheIndex) SetHolders(ctx context.Context, e fsm.CacheEntry) error {
	set := api.CacheHolders{Repo: e.Repo, Scope: e.Scope, Key: e.Key, Blob: e.Blob}
	return c.update(ctx, api.CacheRequest{Holders: &set})
}

func (c CacheIndex) update(ctx context.Context, request api.CacheRequest) error {
	_, err := c.client.callLeader(ctx, api.CachePath, request, nil)
	return err
}
