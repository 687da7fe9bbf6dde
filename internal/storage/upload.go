package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// upload copies a local blob to the bucket and returns the bucket's holder ID. If the upload fails, the blob is marked as
// pending, which protects it from eviction until it has been uploaded.
func (s Store) upload(ctx context.Context, b fsm.Blob) (fsm.NodeID, error) {
	defer s.Pin(b.Digest)()
	switch err := s.sendTo(ctx, s.bucket.Holder(), b); {
	case errors.Is(err, blob.ErrNotFound):
		return "", err
	case err != nil:
		return "", errors.Join(err, s.Wait(b.Digest))
	}
	return s.bucket.Holder(), nil
}

// uploadFrom uploads a local blob, read from r, and clears its pending mark. The holder must be this node's bucket.
func (s Store) uploadFrom(ctx context.Context, holder fsm.NodeID, digest string, r io.Reader) error {
	if s.bucket == nil || s.bucket.Holder() != holder {
		return fmt.Errorf("upload blob %s to %s: that is not this node's --blob-bucket", digest, holder)
	}
	if err := s.bucket.Put(ctx, s.kind, digest, r); err != nil {
		return err
	}
	return s.Settle(digest)
}

const (
	// gossipInterval is how often the gossiped number of pending uploads is refreshed.
	gossipInterval = 5 * time.Second
	// maxGossipedPending caps that number.
	maxGossipedPending = 1000
	// pendingCheckInterval is how often the leader is asked whether the pending uploads are still needed.
	pendingCheckInterval = 15 * time.Second
	// unreferencedTimeout is how long a blob stays pending if the state does not refer to it. The result of the job that
	// created it may not have been recorded yet.
	unreferencedTimeout = 24 * time.Hour
)

// MonitorUploads gossips the bucket's health and the number of pending uploads, until ctx is done. It also clears the
// pending mark of blobs that another node has uploaded or that are no longer needed. It does not retry uploads; the
// leader requests those in [Storage.RepairCluster]. It must run only if there is a bucket.
func (s *Storage) MonitorUploads(ctx context.Context) error {
	gossip, check := time.NewTicker(gossipInterval), time.NewTicker(pendingCheckInterval)
	defer gossip.Stop()
	defer check.Stop()
	for {
		changed := s.deps.Bucket.Changed()
		s.gossipBucketStatus()
		select {
		case <-changed:
		case <-gossip.C:
		case <-check.C:
			s.clearObsoleteUploads(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *Storage) gossipBucketStatus() {
	pending := len(s.Archives.Waiting()) + len(s.SealedLogs.Waiting())
	b := s.deps.Bucket
	s.deps.UpdateLoad(func(l *cluster.Load) {
		l.Bucket, l.BucketDown, l.Waiting = b.ID(), b.Health().Err != nil, min(pending, maxGossipedPending)
	})
}

// clearObsoleteUploads asks the leader about each pending upload. It does nothing while the bucket is down.
func (s *Storage) clearObsoleteUploads(ctx context.Context) {
	if s.deps.Bucket.Health().Err != nil {
		return
	}
	log := s.log.With("part", "bucket")
	for _, store := range []Store{s.Archives, s.SealedLogs.Store} {
		for digest, since := range store.Waiting() {
			b, err := s.recordedHolders(ctx, store.kind, digest)
			unreferenced := errors.Is(err, peer.ErrNotFound)
			if err != nil && !unreferenced {
				log.Debug("cannot look up the holders of a pending upload", "digest", digest, "error", err)
				return // the leader is unavailable
			}
			isOld := s.deps.Clock.Settled().Sub(since) > unreferencedTimeout
			if unreferenced && isOld || slices.Contains(b.Holders, s.deps.Bucket.Holder()) {
				if err := store.Settle(digest); err != nil {
					log.Warn("cannot clear a pending upload", "digest", digest, "error", err)
				}
			}
		}
	}
}
