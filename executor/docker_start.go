package executor

// This file starts the containers of an attempt.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// startContainers creates and starts the attempt's containers, or uses the warm container that it has claimed.
// If the attempt cannot start, its containers are removed.
func (d *Docker) startContainers(ctx context.Context, t Task, images map[string]imageInfo) (Run, error) {
	engine, err := d.engine(ctx)
	if err != nil {
		return nil, setupError{err}
	}
	if engine.SELinux { // the engine labels only the files that exist when a container starts
		d.cannotLink.Store(true)
	}
	s := &attemptSetup{t: t, engine: engine, images: images}
	release, err := d.reserveHostPaths(ctx, s)
	if err != nil {
		return d.abortStart(ctx, t, err)
	}
	defer release()
	if err := d.prepare(ctx, s); err != nil {
		return nil, setupError{err}
	}

	endLimit := t.watch.limit()
	defer endLimit()

	if r, err := d.startInWarm(ctx, s); r != nil || err != nil {
		return r, err
	}
	if len(t.Work.Spec.Services) == 0 {
		defer d.warm.TrackCreate()()
	}
	created, err := d.chooseNetwork(ctx, s, namespaceScope(t))
	defer created()
	if err != nil {
		return d.abortStart(ctx, t, err)
	}
	id, err := d.createContainers(ctx, s)
	if err == nil {
		endLimit() // services have their own time to become ready
		return d.startJobContainer(ctx, s, id)
	}
	if isConflict(err) { // the attempt is already running, so its containers must stay
		return nil, err
	}
	return d.abortStart(ctx, t, err)
}

// createContainers creates the attempt's cgroup, starts its Docker proxy, and creates the job's container
// without starting it.
func (d *Docker) createContainers(ctx context.Context, s *attemptSetup) (id string, err error) {
	if err := d.describeNetwork(s); err != nil {
		return "", err
	}
	if s.cgroup, err = d.createCgroup(ctx, s); err != nil {
		return "", err
	}
	if err := d.startProxy(ctx, s); err != nil {
		return "", err
	}
	return d.create(ctx, s, d.jobSpec(s.t))
}

// startJobContainer starts the job's container and its step containers while the services start. When the services
// are ready, it sends the begin request if the supervisor needs one.
func (d *Docker) startJobContainer(ctx context.Context, s *attemptSetup, id string) (Run, error) {
	r := &dockerRun{d: d, t: s.t, id: id}
	startJob := func() error {
		defer s.t.watch.limit()()
		if !needsBegin(s.t) {
			if err := s.t.watch.allowBegin(); err != nil {
				return err
			}
		}

		start := func(ctx context.Context) error {
			_, err := d.api.ContainerStart(ctx, id, client.ContainerStartOptions{})
			return err
		}
		if err := d.awaitResponse(ctx, start); err != nil {
			return err
		}
		r.init = openInit(d.initPID(ctx, id), id)

		specs := d.stepContainerSpecs(s, id)
		if err := d.shareEngine(ctx, s.t, id, specs); err != nil {
			return err
		}
		return d.startSidecars(ctx, s, specs)
	}
	var starting errgroup.Group
	late := slices.ContainsFunc(s.t.Work.Spec.Services, precedesJob)
	if !late {
		starting.Go(startJob)
	}
	failed, err := d.startServices(ctx, s)
	err = cmp.Or(err, starting.Wait())
	if failed != nil {
		r.init.close()
		d.logServiceOutput(ctx, s.t, s.t.Work.Spec.Services)
		if err := d.discard(ctx, s.t); err != nil {
			return nil, err
		}
		return finishedRun{*failed}, nil
	}
	if err == nil && late {
		err = startJob()
	}
	if err == nil { // outside the limit, because a slow leader is not the engine's fault
		err = s.t.awaitPermit(ctx)
	}
	if err == nil && needsBegin(s.t) {
		endLimit := s.t.watch.limit()
		err = d.sendBegin(ctx, s.t, id)
		endLimit()
	}
	if err != nil {
		r.init.close()
		return d.abortStart(ctx, s.t, err)
	}
	return r, nil
}

// precedesJob reports whether a service must be ready before the job's container starts. That container could replace
// the service's volumes (see checkOwnVolumes), and its supervisor waits only a limited time for the begin request.
func precedesJob(s pipeline.Service) bool {
	hasVolumes := s.Host != nil && len(s.Host.Volumes) > 0
	return hasVolumes || hasReadyCommand(s) && s.Ready.Timeout > supervise.AwaitTimeout*2/3
}

// startServices starts the services concurrently, and then returns the result of awaitServices.
func (d *Docker) startServices(ctx context.Context, s *attemptSetup) (failed *fsm.Outcome, err error) {
	endLimit := s.t.watch.limit()
	err = d.startSidecars(ctx, s, d.serviceSpecs(s))
	endLimit()

	if err != nil {
		return nil, err
	}
	return d.awaitServices(ctx, s.t)
}

// abortStart removes the attempt's containers and network. It returns an outcome if the engine refused a request or
// the node refused host access, and an error if the engine or the host failed.
func (d *Docker) abortStart(ctx context.Context, t Task, err error) (Run, error) {
	cleanup, cancel := context.WithTimeout(d.cleanupContext(ctx), time.Minute)
	defer cancel()
	removeErr := d.discard(cleanup, t)
	if refused, ok := errors.AsType[*hostAccessError](err); ok && removeErr == nil {
		return finishedRun{refused.outcome()}, nil
	}
	if removeErr != nil {
		return nil, errors.Join(err, removeErr)
	}
	if ctx.Err() != nil || !isEngineError(err) && !errors.Is(err, errPodmanMount) {
		return nil, setupError{err}
	}
	return finishedRun{engineErrorOutcome(err)}, nil
}
