package supervise

import (
	"context"

	"github.com/codepr/narwhal/internal/workflow/nativedocker"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// startWorkflowHooks starts the port forwarding and the services for actions. It runs before the first step. The
// caller calls stop after the last step, also if there is an error.
func (r *run) startWorkflowHooks(ctx context.Context) (hooks steps.Hooks, stop func(), err error) {
	var stops []func()
	stop = func() {
		for _, fn := range stops {
			fn()
		}
	}
	stopPorts, err := r.publishPorts(ctx, &hooks)
	stops = append(stops, stopPorts)
	if err != nil {
		return hooks, stop, err
	}
	job := r.task.runtime()
	checkouts := r.newCheckoutMover()
	r.checkouts = checkouts
	r.forgeToken.setCheckouts(checkouts)
	stops = append(stops, func() { r.removeGitCredentials(checkouts) })
	docker := &nativedocker.Runner{Job: job, Mask: r.maskWithReports}
	services := r.newActionServices()
	hooks.Native = func(ctx context.Context, step *steps.NativeStep) (bool, error) {
		if handled, err := checkouts.Run(ctx, step); handled || err != nil {
			return handled, err
		}
		if handled, err := services.runArtifactStep(ctx, step); handled || err != nil {
			return handled, err
		}
		return docker.Run(ctx, step)
	}
	r.stepContainers.layers = &nativedocker.Layers{
		Dir: job.Docker.Layers, Node: services.config.Node, Limit: r.task.CacheLimit, Printf: r.log.Printf,
	}
	hooks.Action, stops = services.beforeAction, append(stops, r.startAPIProxy(services), services.close)
	return hooks, stop, ctx.Err()
}
