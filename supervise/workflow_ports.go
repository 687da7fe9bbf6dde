package supervise

import (
	"context"

	"github.com/codepr/narwhal/internal/workflow/services"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// publishPorts forwards the ports of a workflow's services and containers, and describes the former in hooks. The caller
// calls stop also after an error.
func (r *run) publishPorts(ctx context.Context, hooks *steps.Hooks) (stop func(), err error) {
	job := r.task.runtime()
	hooks.Container = job.Container
	hooks.Services, stop, err = services.Forward(ctx, job.Ports, job.Services)
	if err != nil || job.Docker.Socket == "" {
		return stop, err
	}
	stopServices := stop
	stopPublished, err := services.ForwardPublished(ctx, job.Docker.Socket, r.warnf)
	return func() {
		stopPublished()
		stopServices()
	}, err
}
