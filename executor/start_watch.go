package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
)

// This file abandons the start of an attempt if the engine hangs. The start and its cleanup continue in the background,
// but can no longer begin the job.

// containerTimeout limits the creation or the start of containers in a job's first attempt. Each further attempt adds
// as much, because some storage drivers copy the whole image. Those that have met an outage do not count.
const containerTimeout = 45 * time.Second

// An engine that still starts other containers is busy, not hung, and moving its jobs would only add load. It gets
// more time while it has started one within busyWindow. defaultResponseTimeout still limits each request.
const (
	busyWindow       = 30 * time.Second
	busyCheckTimeout = 10 * time.Second
	busyRecheck      = 15 * time.Second
)

// startWatch follows one call of Start. Its methods accept nil, for an attempt that is being adopted.
type startWatch struct {
	timeout   time.Duration // 0 means none
	abandoned chan error    // receives the first reason
	isBusy    func() bool

	mu       sync.Mutex
	reason   error
	mayBegin bool // a request that begins the job was sent
}

// watchStart calls start, and returns early if the engine is down or exceeds a limit of the watch.
func (d *Docker) watchStart(ctx context.Context, t Task, start func(context.Context, Task) (Run, error)) (Run, error) {
	w := &startWatch{abandoned: make(chan error, 1)}
	if !d.cfg.Standalone { // otherwise the job has no other host
		w.timeout = containerTimeout * time.Duration(t.Ref.N-t.Work.OutageTries)
	}
	t.watch = w
	defer d.health.whenDown(ctx, func() { w.abandon(errEngineDown) })()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.isBusy = func() bool { return d.startedRecently(ctx) }

	var run Run
	var err error
	done := make(chan struct{})
	d.starts.Go(func() {
		defer close(done)
		run, err = start(ctx, t)
	})

	select {
	case <-done:
		if err != nil && !isConflict(err) && !w.mayHaveBegun() {
			return nil, setupError{err} // even if the engine could not remove the containers
		}
		return run, err
	case reason := <-w.abandoned:
		d.health.startFailed.Store(true)
		if w.mayHaveBegun() {
			return nil, fmt.Errorf("start attempt %s: %w", t.Ref, reason)
		}
		return finishedRun{fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseEngine, Message: reason.Error()}}, nil
	}
}

// limit abandons the start unless stop is called in time.
func (w *startWatch) limit() (stop func()) {
	if w == nil || w.timeout == 0 {
		return func() {}
	}

	began := time.Now()
	stopped := make(chan struct{})
	timer := time.AfterFunc(w.timeout, func() {
		for w.isBusy() {
			select {
			case <-stopped:
				return
			case <-time.After(busyRecheck):
			}
		}

		select {
		case <-stopped:
		default:
			waited := time.Since(began).Round(time.Second)
			w.abandon(fmt.Errorf("the container engine did not create or start a container within %s", waited))
		}
	})

	return sync.OnceFunc(func() {
		timer.Stop()
		close(stopped)
	})
}

// startedRecently reports whether the engine has started a container of any narwhal process within busyWindow.
func (d *Docker) startedRecently(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, busyCheckTimeout)
	defer cancel()

	now := time.Now()
	stream := d.api.Events(ctx, client.EventsListOptions{
		Since:   strconv.FormatInt(now.Add(-busyWindow).Unix(), 10),
		Until:   now.Format(time.RFC3339Nano),
		Filters: make(client.Filters).Add("event", string(events.ActionStart)).Add("label", label.Cluster),
	})

	select {
	case <-stream.Messages:
		return true
	case err := <-stream.Err:
		if !errors.Is(err, io.EOF) {
			d.log.Debug("cannot read the engine's events", "error", err)
		}
		return false
	}
}

func (w *startWatch) abandon(reason error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.reason == nil {
		w.reason = reason
		w.abandoned <- reason
	}
}

// allowBegin must precede each request that begins the job. It fails if the start was abandoned.
func (w *startWatch) allowBegin() error {
	if w == nil {
		return nil
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	w.mayBegin = w.mayBegin || w.reason == nil
	return w.reason
}

func (w *startWatch) mayHaveBegun() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mayBegin
}
