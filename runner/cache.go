package runner

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// kept is a cache that is to be saved when the job has passed.
type pendingCache struct {
	Name  string `json:"name"` // in messages
	Key   string `json:"key"`  // in the index
	Scope string `json:"scope"`
	File  string `json:"file"` // in OutDir
	// Replace has it take the place of what is there under its key.
	Replace bool `json:"replace,omitempty"`
}

// bringCaches looks for each cache. None of it is worth failing a job for: what
// can't be had is a line in its log.
func (k *archiveTransfer) fetchCaches(ctx context.Context, t *executor.Task, logf logFunc) error {
	if len(t.Work.Scopes) == 0 {
		return nil
	}
	sums := &checksums{dir: t.Workspace, logf: logf}
	var save []pendingCache
	for i, c := range t.Work.Spec.Cache {
		key, restore, err := expandKeys(ctx, c, sums)
		if err != nil {
			return err
		}
		file := fmt.Sprintf("cache-%d.tar.zst", i)
		want := pendingCache{Name: "cache " + key, Key: indexKey(c, key), Scope: t.Work.Scopes[0], File: file, Replace: c.Policy == pipeline.CachePush}
		exact := false
		if c.Policy != pipeline.CachePush {
			if exact, err = k.fetchCache(ctx, t, c, want, restore, logf); err != nil {
				return err
			}
		}
		if c.Policy != pipeline.CachePull && !exact {
			save = append(save, want)
			t.Caches = append(t.Caches, executor.Cache{Name: want.Name, Key: key, Paths: c.Paths, File: file})
		}
	}
	if err := writePendingCaches(*t, save); err != nil {
		return fmt.Errorf("note caches: %w", err)
	}
	return nil
}

// keysOf writes a cache's keys out.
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

// indexed is a key as the index has it: after what an archive must share with the
// job beside its key, the paths that it was packed from and the machine's kind.
// Otherwise a file whose paths have changed would find, under the old key, an archive
// that it may not unpack, and never save one of its own.
func indexKey(c pipeline.Cache, key string) string {
	identity := strings.Join(slices.Concat([]string{runtime.GOOS, runtime.GOARCH}, c.Paths), "\x00")
	sum := sha256.Sum256([]byte(identity))
	return hex.EncodeToString(sum[:4]) + "/" + key
}

// bringCache finds one cache; exact says that it is the key's own, which needs not
// be saved again.
func (k *archiveTransfer) fetchCache(ctx context.Context, t *executor.Task, c pipeline.Cache, want pendingCache, restore []string, logf logFunc) (exact bool, err error) {
	e, found, err := k.caches.Find(ctx, t.Work.Commit.Repo, t.Work.Scopes, want.Key, restore)
	if err == nil && !found {
		logf("%s: there is none yet", want.Name)
		return false, nil
	}
	if err == nil {
		err = k.stageBlob(ctx, t, e.Blob, want.File)
	}
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case errors.Is(err, ErrNoBlob):
		logf("%s: it is lost, and will be made anew: %v", want.Name, err)
		k.warnOnError("forget lost cache", e, k.caches.Drop(ctx, e))
		return false, nil
	case err != nil:
		logf("%s: it could not be had: %v", want.Name, err)
		return false, nil
	}
	if k.now().Sub(e.UsedAt) > time.Hour {
		k.warnOnError("note use of cache", e, k.caches.Used(ctx, e))
	}
	name := want.Name
	if exact = e.Key == want.Key; !exact {
		_, plain, _ := strings.Cut(e.Key, "/")
		name = fmt.Sprintf("%s (from %s)", name, plain)
	}
	t.Restore = append(t.Restore, executor.Restore{Name: name, Archive: want.File, Paths: c.Paths, Optional: true})
	return exact, nil
}

// note logs what the job has nothing to do with.
func (k *archiveTransfer) warnOnError(msg string, e fsm.CacheEntry, err error) {
	if err != nil {
		k.log.Warn(msg, "repo", e.Repo, "key", e.Key, "error", err)
	}
}

// collectCaches saves the caches of a job that has passed.
func (k *archiveTransfer) collectCaches(ctx context.Context, t executor.Task, logf logFunc) {
	save, err := readPendingCaches(t)
	if err != nil {
		logf("caches are not saved: %v", err)
		return
	}
	for _, c := range save {
		err := k.collectCache(ctx, t, c, logf)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && !errors.Is(err, fs.ErrNotExist): // of nothing to pack the supervisor has told
			logf("%s is not saved: %v", c.Name, err)
		}
	}
}

func (k *archiveTransfer) collectCache(ctx context.Context, t executor.Task, c pendingCache, logf logFunc) error {
	limit := k.limits.withDefaults().Cache
	f, err := openOutput(t, c.File, limit)
	if err != nil {
		return err
	}
	b, err := k.store(ctx, f, limit, logf)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if c.Replace { // the index lets nothing be saved over another
		old, found, err := k.caches.Find(ctx, t.Work.Commit.Repo, []string{c.Scope}, c.Key, nil)
		if err == nil && found && old.Blob.Digest != b.Digest {
			err = k.caches.Drop(ctx, old)
		}
		if err != nil {
			return err
		}
	}
	now := k.now()
	return k.caches.Save(ctx, fsm.CacheEntry{Repo: t.Work.Commit.Repo, Scope: c.Scope, Key: c.Key, Blob: b, SavedAt: now, UsedAt: now})
}
