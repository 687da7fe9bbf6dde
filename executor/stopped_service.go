package executor

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
)

// detectStoppedService corrects the outcome of a failed job if the engine has stopped one of its services. An engine
// that shuts down stops its containers in any order, so a step can fail before the job's own container is stopped.
// A restarted engine has no events, so an exit also counts as its stop if the engine was unreachable.
func (r *dockerRun) detectStoppedService(ctx context.Context, o fsm.Outcome) (fsm.Outcome, error) {
	if o.Status != fsm.Failed || o.Cause != fsm.CauseFailure || usesDocker(r.t) { // with the socket, a step can stop it
		return o, nil
	}

	for _, s := range r.t.Work.Spec.Services {
		found, err := r.d.api.ContainerInspect(ctx, r.d.serviceContainer(r.t, s.Name), client.ContainerInspectOptions{})
		if errdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return o, fmt.Errorf("inspect service %s: %w", s.Name, err)
		}
		if found.Container.State.Running {
			continue
		}

		isService := func(c events.Actor) bool { return c.ID == found.Container.ID }
		_, stopped, err := r.sentSignal(ctx, time.Time{}, isService)
		if err != nil {
			return o, err
		}
		if stopped || r.lostEngine {
			return nodeLost(o, "service "+s.Name+" was stopped from outside narwhal: "+o.Message), nil
		}
	}
	return o, nil
}
