// Package stage runs a process's long-lived loops in groups that stop in a fixed order.
//
// Invariant: a stage is stopped only after every later stage has stopped completely, so a loop can rely on the loops of
// earlier stages during its own shutdown.
//
// Start reading at [Run].
package stage

import (
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"slices"

	"golang.org/x/sync/errgroup"
)

// A Stage is a group of loops that stop together.
type Stage struct {
	name   string
	ctx    context.Context
	cancel context.CancelFunc
	group  *errgroup.Group
}

// New returns a stage that ends when [Run] stops it or when one of its loops fails. Canceling base does not end it,
// because Run must stop the stages in order.
func New(base context.Context, name string) *Stage {
	ctx, cancel := context.WithCancel(context.WithoutCancel(base))
	group, ctx := errgroup.WithContext(ctx)
	return &Stage{name: name, ctx: ctx, cancel: cancel, group: group}
}

// Start runs loop in a new goroutine. If loop returns before the stage is stopped, the stage fails. The loop's
// goroutines are labelled with name, which appears in profiles and in /debug/status.
func (s *Stage) Start(name string, loop func(context.Context) error) {
	s.group.Go(func() error {
		var err error
		pprof.Do(s.ctx, pprof.Labels(stageLabel, s.name, loopLabel, name), func(ctx context.Context) { err = loop(ctx) })
		if s.ctx.Err() != nil && (err == nil || errors.Is(err, context.Canceled)) {
			return nil
		}
		if err == nil {
			return fmt.Errorf("%s stopped unexpectedly", name)
		}
		return fmt.Errorf("%s: %w", name, err)
	})
}

func (s *Stage) stop() error {
	s.cancel()
	return s.group.Wait()
}

// Run waits until ctx is done or a stage fails, and then stops the stages from last to first. It returns the errors of
// the failed stages.
func Run(ctx context.Context, stages ...*Stage) error {
	var watch errgroup.Group
	failed := make(chan struct{}, len(stages))
	for _, s := range stages {
		watch.Go(func() error {
			<-s.ctx.Done()
			failed <- struct{}{}
			return nil
		})
	}
	select {
	case <-ctx.Done():
	case <-failed:
	}
	var errs []error
	for _, stage := range slices.Backward(stages) {
		errs = append(errs, stage.stop())
	}
	return errors.Join(append(errs, watch.Wait())...)
}
