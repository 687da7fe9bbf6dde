package runner

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func (c *fakeCaches) SetHolders(_ context.Context, e fsm.CacheEntry) error {
	for i, o := range c.entries {
		if o.Key == e.Key && o.Scope == e.Scope && o.Blob.Digest == e.Blob.Digest {
			c.entries[i].Blob.Holders = e.Blob.Holders
		}
	}
	return nil
}

// runUploads runs the upload loop until its queue is empty. The caller is in a synctest bubble.
func (fx *archiveFixture) runUploads() {
	ctx, cancel := context.WithCancel(fx.t.Context())
	defer cancel()
	go func() { _ = fx.uploadLoop(ctx) }()
	synctest.Wait()
}

func TestCacheIsIndexedBeforeItsUpload(t *testing.T) {
	for _, copyFails := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fx := newArchiveFixture(t)
			fx.blobStore.copyFails = copyFails
			fx.run(gomod(""), "one", passedOutcome)
			if len(fx.blobStore.copied) > 0 || len(fx.index.entries) != 1 {
				t.Fatalf("before the result: copied %v, index %+v", fx.blobStore.copied, fx.index.entries)
			}
			fx.runUploads()
			want := []fsm.NodeID{"here", "second"}
			if copyFails {
				want = want[:1]
			}
			if got := fx.index.entries[0].Blob.Holders; !slices.Equal(got, want) {
				t.Errorf("holders = %v, want %v", got, want)
			}
		})
	}
}

// restartingBlobs is a store whose other holders are unreachable until a given time.
type restartingBlobs struct {
	*fakeBlobs
	until time.Time
}

func (b restartingBlobs) Path(ctx context.Context, blob fsm.Blob) (string, error) {
	if time.Now().Before(b.until) {
		return "", errors.New("connection refused")
	}
	return b.fakeBlobs.Path(ctx, blob)
}

func TestJobWaitsForOnlyHolderOfNewCache(t *testing.T) {
	for name, c := range map[string]struct {
		age, down, wantWait time.Duration
		restores            int
	}{
		"restart":   {down: 3 * time.Second, wantWait: 3 * time.Second, restores: 1},
		"node lost": {down: time.Hour, wantWait: holderTimeout},
		"old cache": {age: time.Hour, down: 3 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			fx, start := newArchiveFixture(t), time.Now()
			fx.run(gomod(""), "one", passedOutcome)
			fx.node, fx.now, fx.blobs = "other", fx.now.Add(c.age), restartingBlobs{fx.blobStore, start.Add(c.down)}
			got := fx.run(gomod(""), "one", fsm.Outcome{Status: fsm.Failed})
			if len(got.Restore) != c.restores || time.Since(start) != c.wantWait {
				t.Errorf("%s: restores %+v after %s", name, got.Restore, time.Since(start))
			}
		})
	}
}
