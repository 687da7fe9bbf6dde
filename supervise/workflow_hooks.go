package supervise

import (
	"context"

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
	hooks.Native = r.newCheckoutMover().Run
	services := r.newActionServices()
	hooks.Action, stops = services.beforeAction, append(stops, services.close)
	return hooks, stop, ctx.Err()
}
