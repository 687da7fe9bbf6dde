package bucket

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// Health is the bucket's status. Err is nil while the bucket is available.
type Health struct {
	Err   error
	Since time.Time // start of the outage
}

// Health returns the bucket's status as of its last use.
func (b *Bucket) Health() Health {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Health{Err: b.downErr, Since: b.downSince}
}

// Changed returns a channel that is closed when the bucket goes down or recovers.
func (b *Bucket) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

const maxRetryDelay = time.Minute

// markDown records a failure and schedules the next probe.
func (b *Bucket) markDown(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	first := b.downErr == nil
	if first {
		b.downSince, b.retryDelay = time.Now(), 0
		close(b.changed)
		b.changed = make(chan struct{})
	}
	b.downErr = err
	b.retryDelay = min(max(2*b.retryDelay, b.cfg.Retry), maxRetryDelay)
	b.nextProbe = time.Now().Add(b.retryDelay)
	if first {
		b.cfg.Log.Warn("bucket is unavailable; blobs stay on their nodes until it recovers", "bucket", b.String(), "error", err)
	}
}

// checkUp returns ErrDown if the bucket has failed and no probe has succeeded since.
func (b *Bucket) checkUp() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.downErr == nil {
		return nil
	}
	return fmt.Errorf("%w since %s: %w", ErrDown, b.downSince.UTC().Format(time.RFC3339), b.downErr)
}

// Run probes the bucket whenever it is down, until ctx is done.
func (b *Bucket) Run(ctx context.Context) error {
	for {
		b.mu.Lock()
		down, until, change := b.downErr != nil, b.nextProbe, b.changed
		b.mu.Unlock()
		if !down {
			select {
			case <-change:
			case <-ctx.Done():
				return nil
			}
			continue
		}
		if !backoff.Sleep(ctx, time.Until(until)) {
			return nil
		}
		b.reprobe(ctx)
	}
}

// reprobe probes a failed bucket once and records the result.
func (b *Bucket) reprobe(ctx context.Context) {
	err := b.probe(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		b.markDown(err)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cfg.Log.Info("bucket is available again", "bucket", b.String(), "down_for", time.Since(b.downSince).Round(time.Second))
	b.downErr = nil
	close(b.changed)
	b.changed = make(chan struct{})
}

// recordResult marks the bucket as down after an error, unless the error is a missing object or the caller canceled.
func (b *Bucket) recordResult(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrNotFound) {
		b.markDown(err)
	}
}
