// Package backoff has the two ways in which narwhal waits before a retry: a sleep that a context can interrupt, and a
// delay that doubles up to a limit. Callers keep their own retry loops, because each decides which errors are final.
package backoff

import (
	"context"
	"time"
)

// Sleep waits for d, or until ctx is done. It reports whether the whole duration passed.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Exponential is a delay that starts at First and doubles after each use, up to Max. It has no jitter.
type Exponential struct {
	First, Max time.Duration

	next time.Duration // zero before the first use
}

// Next returns the current delay and doubles it for the following call.
func (e *Exponential) Next() time.Duration {
	d := max(e.next, e.First)
	e.next = min(2*d, e.Max)
	return d
}

// Wait sleeps for the next delay. It returns false if ctx is done first.
func (e *Exponential) Wait(ctx context.Context) bool { return Sleep(ctx, e.Next()) }

// Reset makes the next delay First again.
func (e *Exponential) Reset() { e.next = 0 }
