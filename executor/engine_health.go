package executor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// This file keeps an engine that is down or hangs, and a broken disk, from holding jobs.

const (
	engineProbeTimeout = 15 * time.Second
	// engineGrace is how long jobs wait for an engine that fails its probes, which lets it restart.
	engineGrace = 30 * time.Second
)

var errEngineDown = errors.New("the container engine is not responding")

// engineHealth holds the results of the engine's probes.
type engineHealth struct {
	mu           sync.Mutex
	failingSince time.Time
	up           context.Context // ends when jobs stop waiting; nil until it is needed
	markDown     context.CancelFunc

	startFailed atomic.Bool // a container has hung or died before its steps, and no probe has started one since
}

// Probe returns an error if the engine does not respond, or if its containers hang or die while they start. After the
// engine has not responded for a while, attempts stop waiting for it. Their steps keep running.
func (d *Docker) Probe(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, engineProbeTimeout)
	defer cancel()

	began := time.Now()
	_, err := d.api.ContainerList(limited, client.ContainerListOptions{Limit: 1, Filters: d.scope.Filter()})
	if ctx.Err() != nil {
		return ctx.Err()
	}

	d.health.record(ctx, began, err)
	if err != nil {
		return fmt.Errorf("%w: %w", errEngineDown, err)
	}
	return d.probeStart(limited)
}

func (h *engineHealth) record(ctx context.Context, began time.Time, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.up == nil || err == nil && h.up.Err() != nil {
		h.up, h.markDown = context.WithCancel(context.WithoutCancel(ctx))
	}

	if err == nil {
		h.failingSince = time.Time{}
		return
	}

	if h.failingSince.IsZero() {
		h.failingSince = began
	}
	if time.Since(h.failingSince) >= engineGrace {
		h.markDown()
	}
}

// whenDown calls f once jobs should stop waiting for the engine, unless stop is called first.
func (h *engineHealth) whenDown(ctx context.Context, f func()) (stop func() bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.up == nil {
		h.up, h.markDown = context.WithCancel(context.WithoutCancel(ctx))
	}
	return context.AfterFunc(h.up, f)
}

// whileUp returns a context that also ends when jobs should stop waiting for the engine.
func (h *engineHealth) whileUp(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := h.whenDown(ctx, func() { cancel(errEngineDown) })

	return ctx, func() {
		stop()
		cancel(nil)
	}
}

func isDiskFailure(err error) bool {
	return errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EDQUOT)
}

// outcomeWithoutEngine is outcomeDespite for an engine that is down. A shutdown of the host also stops the engine, and
// can make a step exit with 0, so it returns no outcome then.
func (r *dockerRun) outcomeWithoutEngine(ctx context.Context) (fsm.Outcome, error) {
	err := r.d.retry(ctx, "wait for attempt "+r.t.Ref.String(), func() error { return r.d.checkShutdown(ctx, r.t) })
	if err != nil {
		return fsm.Outcome{}, err
	}
	return r.outcomeDespite(errEngineDown), nil
}

// outcomeDespite returns the outcome of a job whose processes have ended, but whose host has a failure. It trusts only a
// pass, because that failure may also have hit a step or a service. A later Sweep removes the containers.
func (r *dockerRun) outcomeDespite(failure error) fsm.Outcome {
	r.init.close()
	r.unreleased = false
	r.d.warm.JobFinished(r.t.Ref)

	records, _ := supervise.ReadJournal(r.t.journal()) // without them, the job has not passed
	o := r.d.outcome(r.t, records, nil)
	if o.Status != fsm.Passed {
		o = nodeLost(o, "the host failed while the job ran: "+failure.Error())
	}
	return o
}
