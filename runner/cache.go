package runner

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"strings"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/cachekey"
	"github.com/codepr/narwhal/pipeline"
)

// pendingCache is a cache to save if the job passes.
type pendingCache struct {
	Name  string `json:"name"` // for messages
	Key   string `json:"key"`  // in the cache index
	Scope string `json:"scope"`
	File  string `json:"file"` // in OutDir
	// Replace overwrites an existing entry with the same key.
	Replace bool `json:"replace,omitempty"`
}

// fetchCaches looks up and fetches the job's caches. An unavailable cache never fails the job; it is only mentioned
// in the job log.
func (at *archiveTransfer) fetchCaches(ctx context.Context, t *executor.Task, logf logFunc) error {
	if len(t.Work.Scopes) == 0 {
		return nil
	}
	sums := &checksums{dir: t.Workspace, logf: logf}
	save, err := at.fetchLayerCaches(ctx, t, logf)
	if err != nil {
		return err
	}
	for i, c := range t.Work.Spec.Cache {
		key, restore, err := expandKeys(ctx, c, sums)
		if err != nil {
			return err
		}
		file := fmt.Sprintf("cache-%d.tar.zst", i)
		pending := pendingCache{Name: "cache " + key, Key: indexKey(c, key), Scope: t.Work.Scopes[0], File: file,
			Replace: c.Policy == pipeline.CachePush}
		exact := false
		if c.Policy != pipeline.CachePush {
			if exact, err = at.fetchCache(ctx, t, c, pending, restore, logf); err != nil {
				return err
			}
		}
		if c.Policy != pipeline.CachePull && !exact {
			save = append(save, pending)
			t.Caches = append(t.Caches, executor.Cache{Name: pending.Name, Key: key, Paths: c.Paths, File: file})
		}
	}
	if err := writePendingCaches(*t, save); err != nil {
		return fmt.Errorf("record pending caches: %w", err)
	}
	return nil
}

// expandKeys expands the checksums in a cache's key and restore keys.
func expandKeys(ctx context.Context, c pipeline.Cache, sums *checksums) (key string, restore []string, err error) {
	if key, err = sums.replace(ctx, c.Key); err != nil {
		return "", nil, err
	}
	for _, r := range c.RestoreKeys {
		if r, err = sums.replace(ctx, r); err != nil {
			return "", nil, err
		}
		restore = append(restore, indexKey(c, r))
	}
	return key, restore, nil
}

// indexKey returns key as it is stored in the cache index.
func indexKey(c pipeline.Cache, key string) string {
	return cachekey.Files(runtime.GOOS, runtime.GOARCH, c.Paths, key)
}

// fetchCache fetches one cache. exact reports whether the primary key matched, in which case the cache need not be
// saved again.
func (at *archiveTransfer) fetchCache(ctx context.Context, t *executor.Task, c pipeline.Cache, pending pendingCache,
	restore []string, logf logFunc) (exact bool, err error) {
	e, found, err := at.caches.Find(ctx, t.Work.Commit.Repo, t.Work.Scopes, pending.Key, restore)
	if err == nil && !found {
		logf("%s: not found", pending.Name)
		return false, nil
	}
	if err == nil {
		err = at.useCache(ctx, t, e, pending.File, logf)
	}
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case errors.Is(err, ErrNoBlob):
		logf("%s: the archive is lost and will be rebuilt: %v", pending.Name, err)
		return false, nil
	case err != nil:
		logf("%s: cannot fetch: %v", pending.Name, err)
		return false, nil
	}
	name := pending.Name
	if exact = e.Key == pending.Key; !exact {
		_, userKey, _ := strings.Cut(e.Key, "/")
		name = fmt.Sprintf("%s (from %s)", name, userKey)
	}
	t.Restore = append(t.Restore, executor.Restore{Name: name, Archive: pending.File, Paths: c.Paths, Optional: true})
	return exact, nil
}

// useCache stages a cache and records its use. If its archive is lost, it deletes the entry, so that a job saves it again.
func (at *archiveTransfer) useCache(ctx context.Context, t *executor.Task, e fsm.CacheEntry, file string, logf logFunc) error {
	err := at.stageCache(ctx, t, e, file, logf)
	switch {
	case ctx.Err() != nil:
	case errors.Is(err, ErrNoBlob):
		at.warnOnError("cannot delete the entry of a lost cache", e, at.caches.Drop(ctx, e))
	case err == nil && at.now().Sub(e.UsedAt) > time.Hour:
		at.warnOnError("cannot record cache use", e, at.caches.Used(ctx, e))
	}
	return err
}

// warnOnError logs a cache index error that does not affect the job.
func (at *archiveTransfer) warnOnError(msg string, e fsm.CacheEntry, err error) {
	if err != nil {
		at.log.Warn(msg, "repo", e.Repo, "key", e.Key, "error", err)
	}
}

// collectCaches saves the caches of a job that passed.
func (at *archiveTransfer) collectCaches(ctx context.Context, t executor.Task, logf logFunc) {
	save, err := readPendingCaches(t)
	if err != nil {
		logf("cannot save caches: %v", err)
		return
	}
	for _, c := range save {
		err := at.collectCache(ctx, t, c)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && !errors.Is(err, fs.ErrNotExist): // the supervisor logs an empty cache
			logf("cannot save %s: %v", c.Name, err)
		}
	}
}

// collectCache stores a cache on this node, adds it to the index and queues its upload.
func (at *archiveTransfer) collectCache(ctx context.Context, t executor.Task, c pendingCache) error {
	limit := at.limits.withDefaults().Cache
	f, err := openOutput(t, c.File, limit)
	if err != nil {
		return err
	}
	b := fsm.Blob{Holders: []fsm.NodeID{at.node}}
	b.Digest, b.Size, err = at.blobs.Put(ctx, f, limit)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if c.Replace { // Save never overwrites, so delete the old entry first
		old, found, err := at.caches.Find(ctx, t.Work.Commit.Repo, []string{c.Scope}, c.Key, nil)
		if err == nil && found && old.Blob.Digest != b.Digest {
			err = at.caches.Drop(ctx, old)
		}
		if err != nil {
			return err
		}
	}
	now := at.now()
	e := fsm.CacheEntry{Repo: t.Work.Commit.Repo, Scope: c.Scope, Key: c.Key, Blob: b, SavedAt: now, UsedAt: now}
	if err := at.caches.Save(ctx, e); err != nil {
		return err
	}
	at.queueUpload(e)
	return nil
}
