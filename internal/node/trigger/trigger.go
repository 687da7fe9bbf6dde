// Package trigger runs the leader's loop that starts the builds of trigger jobs.
//
// Invariant: the loop has no state that must survive. One command creates the build and updates its job, so a new
// leader repeats the work for exactly those jobs that are still queued.
//
// Start reading at Starter.Run. fsm/trigger.go has the rules.
package trigger

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/settings"
)

const (
	maxConcurrent = 16 // jobs whose remotes are read at once
	maxTries      = 5  // to read one job's remote
	firstDelay    = 2 * time.Second
	slowRead      = 5 * time.Second // after which the remote has delayed the job

	// Ready reads the whole queue. If that takes longer than slowScan, it is not repeated for every new state.
	slowScan  = 500 * time.Microsecond
	scanPause = 200 * time.Millisecond
)

// Starter starts the builds of trigger jobs.
type Starter struct {
	// Watch returns the latest state and a channel that is closed when there is a newer one.
	Watch func() (*fsm.State, <-chan struct{})
	// Ready returns the queued trigger jobs that may start.
	Ready func(*fsm.State) []*fsm.Job
	// Resolve returns the command for a job. Its Cause is fsm.CauseCheckout if the remote could not be read.
	Resolve func(context.Context, *fsm.State, *fsm.Job) fsm.TriggerBuild
	// Propose returns once the command is in the state that Watch returns.
	Propose func(context.Context, fsm.Command) (fsm.Result, error)
}

// Run starts builds until ctx is done or a proposal fails. Each job has its own goroutine, so that a slow remote does
// not delay the others.
func (s *Starter) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	active := make(map[fsm.JobID]bool)
	done := make(chan fsm.JobID)
	slots := semaphore.NewWeighted(maxConcurrent)

	for {
		state, changed := s.Watch()
		began := time.Now()
		ready := s.Ready(state)
		took := time.Since(began)
		for _, j := range ready {
			if !active[j.ID] {
				active[j.ID] = true
				group.Go(func() error {
					if err := s.start(ctx, j.ID, slots); err != nil {
						return err
					}

					select {
					case done <- j.ID:
					case <-ctx.Done():
					}
					return nil
				})
			}
		}
		if took > slowScan {
			backoff.Sleep(ctx, scanPause)
		}
		select {
		case <-changed:
		case id := <-done:
			delete(active, id)
		case <-ctx.Done():
			return group.Wait()
		}
	}
}

// start proposes the command for one job. It waits during an outage of the remote, and retries its other failures with
// increasing delays.
func (s *Starter) start(ctx context.Context, id fsm.JobID, slots *semaphore.Weighted) error {
	began := time.Now()

	for try := 1; slots.Acquire(ctx, 1) == nil; {
		state, _ := s.Watch()
		j, ok := state.Job(id)
		if !ok || j.Status != fsm.Queued {
			slots.Release(1)
			return nil
		}

		c, err := s.resolve(ctx, state, j)
		slots.Release(1)
		if err != nil {
			return err
		}

		limit, _ := settings.For(state, j.Repo).Duration(failedstart.WaitSetting)
		switch failed := c.Cause == fsm.CauseCheckout; {
		case ctx.Err() != nil:
			return nil // the next leader starts the build
		case failed && failedstart.IsOutage(c.Message) && time.Since(began) < limit:
			backoff.Sleep(ctx, failedstart.RetryInterval)
		case failed && try < maxTries:
			backoff.Sleep(ctx, firstDelay<<(try-1))
			try++
		default:
			return s.propose(ctx, &c)
		}
	}
	return nil
}

// resolve calls Resolve, and records a delay if that fails or is slow. The scheduler orders the builds by that record.
func (s *Starter) resolve(ctx context.Context, state *fsm.State, j *fsm.Job) (c fsm.TriggerBuild, err error) {
	delay := &fsm.TriggerBuild{Job: j.ID, Delayed: true}
	resolved := make(chan fsm.TriggerBuild)
	var resolving sync.WaitGroup
	defer resolving.Wait()
	resolving.Go(func() { resolved <- s.Resolve(ctx, state, j) })

	select {
	case c = <-resolved:
		if c.Cause == fsm.CauseCheckout && ctx.Err() == nil {
			err = s.propose(ctx, delay)
		}
	case <-time.After(slowRead):
		err = s.propose(ctx, delay)
		c = <-resolved
	}
	return c, err
}

func (s *Starter) propose(ctx context.Context, c *fsm.TriggerBuild) error {
	_, err := s.Propose(ctx, fsm.Command{TriggerBuild: c})
	switch {
	case err == nil, ctx.Err() != nil:
		return nil
	case errors.Is(err, fsm.ErrUnknownJob), errors.Is(err, fsm.ErrNotQueued), errors.Is(err, fsm.ErrGroupFull):
		return nil // the state changed while the remote was read
	case c.Delayed && errors.Is(err, fsm.ErrVersionTooNew):
		return nil // an older node cannot record it
	}
	return fmt.Errorf("start the build of job %s: %w", c.Job, err)
}
