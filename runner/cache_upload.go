package runner

// A job's caches are stored on its node and added to the index before its result is reported, so later jobs find them.
// The second copy is made afterwards. If that fails, or narwhal exits first, the leader's repair loop makes it.

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	maxQueuedUploads     = 256
	maxConcurrentUploads = 4
	// A job waits up to holderTimeout for the only holder of a cache that is newer than newCacheAge. That covers a
	// restart of the holder between the result and the upload.
	holderTimeout = 20 * time.Second
	newCacheAge   = 2 * time.Minute
)

// holderRecorder is a Caches that can record the holders of an entry's blob.
type holderRecorder interface {
	SetHolders(ctx context.Context, e fsm.CacheEntry) error
}

// queueUpload schedules the second copy of a cache. It does not block.
func (at *archiveTransfer) queueUpload(e fsm.CacheEntry) {
	select {
	case at.uploads <- e:
	default:
		at.log.Warn("too many pending cache uploads; leaving this one to the leader", "repo", e.Repo, "key", e.Key)
	}
}

// uploadLoop uploads the queued caches until ctx is done.
func (at *archiveTransfer) uploadLoop(ctx context.Context) error {
	var uploads errgroup.Group
	uploads.SetLimit(maxConcurrentUploads)
	for {
		select {
		case <-ctx.Done():
			return uploads.Wait()
		case e := <-at.uploads:
			uploads.Go(func() error {
				if err := at.upload(ctx, e); ctx.Err() == nil {
					at.warnOnError("cannot replicate a cache; leaving it to the leader", e, err)
				}
				return nil
			})
		}
	}
}

// upload copies a cache to a second node or to the bucket, and records the new holder.
func (at *archiveTransfer) upload(ctx context.Context, e fsm.CacheEntry) error {
	if at.node.IsWorker() { // its Caches.Save has made the copies
		return nil
	}
	second, err := at.blobs.Copy(ctx, e.Blob)
	index, ok := at.caches.(holderRecorder)
	if err != nil || second == "" || !ok {
		return err
	}
	e.Blob.Holders = []fsm.NodeID{at.node, second}
	return index.SetHolders(ctx, e)
}

// stageCache is like stageBlob, but waits for the holder of a new cache that has no second copy yet.
func (at *archiveTransfer) stageCache(ctx context.Context, t *executor.Task, e fsm.CacheEntry, file string, logf logFunc) error {
	err := at.stageForView(ctx, t, e, file)
	retryable := func() bool { return err != nil && !errors.Is(err, ErrNoBlob) }
	holders := e.Blob.Holders
	if !retryable() || len(holders) != 1 || holders[0] == at.node || at.now().Sub(e.SavedAt) > newCacheAge {
		return err
	}
	logf("a cache is stored only on node %s, which is unreachable; waiting up to %s", holders[0], holderTimeout)
	for deadline := time.Now().Add(holderTimeout); retryable() && time.Now().Before(deadline); {
		if !backoff.Sleep(ctx, time.Second) {
			break
		}
		err = at.stageForView(ctx, t, e, file)
	}
	return err
}
