package main

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/internal/worker/remote"
)

// simFleet is a set of simulated workers, and what they have observed.
type simFleet struct {
	workers []*simWorker
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	progress map[fsm.JobID]jobProgress
	waits    []slotWait
	err      error // the first error that has ended a worker
}

type jobProgress int

const (
	jobReceived jobProgress = iota + 1
	resultAcknowledged
)

// slotWait is the time from a worker's result to its next job.
type slotWait struct{ from, until time.Time }

// startFleet starts all workers at once. They are spread evenly over the nodes.
func startFleet(ctx context.Context, cluster *testcluster.Cluster, token string, size int) (*simFleet, error) {
	logf("connecting %d workers", size)
	var urls []string
	for _, n := range cluster.Nodes {
		urls = append(urls, n.API)
	}
	f := &simFleet{progress: make(map[fsm.JobID]jobProgress)}
	ctx, f.cancel = context.WithCancel(ctx)
	for i := range size {
		first := i % len(urls)
		c, err := remote.NewClient(remote.ClientConfig{
			URLs: slices.Concat(urls[first:], urls[:first]), Token: token, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			f.stop()
			return nil, err
		}
		w := &simWorker{fleet: f, client: c, hasReports: make(chan struct{}, 1)}
		f.workers = append(f.workers, w)
		f.running.Go(func() {
			if err := w.run(ctx); err != nil && ctx.Err() == nil {
				f.fail(fmt.Errorf("worker %s: %w", c.ID(), err))
			}
		})
	}
	return f, nil
}

func (f *simFleet) stop() {
	f.cancel()
	f.running.Wait()
}

func (f *simFleet) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = err
	}
}

// waitConnected returns how long it took until every worker had a response on a stream that it opened after since.
func (f *simFleet) waitConnected(ctx context.Context, since time.Time) (time.Duration, error) {
	const limit = 2 * time.Minute
	for {
		missing, last := 0, since
		for _, w := range f.workers {
			if opened, responded := w.stream(); opened.Before(since) || responded.IsZero() {
				missing++
			} else if responded.After(last) {
				last = responded
			}
		}
		f.mu.Lock()
		err := f.err
		f.mu.Unlock()
		switch {
		case err != nil || missing == 0:
			return last.Sub(since), err
		case time.Since(since) > limit:
			return 0, fmt.Errorf("%d workers have no stream after %s", missing, limit)
		case !backoff.Sleep(ctx, 50*time.Millisecond):
			return 0, ctx.Err()
		}
	}
}

func (f *simFleet) record(job fsm.JobID, progress jobProgress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress[job] = progress
}

// jobs returns the jobs that have made at least the given progress.
func (f *simFleet) jobs(atLeast jobProgress) map[fsm.JobID]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	jobs := make(map[fsm.JobID]bool)
	for id, progress := range f.progress {
		if progress >= atLeast {
			jobs[id] = true
		}
	}
	return jobs
}

func (f *simFleet) recordWait(from time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waits = append(f.waits, slotWait{from, time.Now()})
}

// dispatchDelays returns the waits that began after since, in milliseconds. One that has not ended counts until now.
func (f *simFleet) dispatchDelays(since time.Time) (delays []float64) {
	f.mu.Lock()
	waits := slices.Clone(f.waits)
	f.mu.Unlock()
	for _, w := range f.workers {
		waits = append(waits, slotWait{w.freeSince(), time.Now()})
	}
	for _, wait := range waits {
		if wait.from.After(since) {
			delays = append(delays, milliseconds(wait.until.Sub(wait.from)))
		}
	}
	return delays
}
