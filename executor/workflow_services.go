package executor

// This file has the rules in which the services of a workflow's job differ from others.

import (
	"cmp"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// containerContexts returns job.container, and job.services without the ports. A container's name serves as its ID.
func (d *Docker) containerContexts(t Task, network string) (own, all expr.Value) {
	spec, name := t.Work.Spec, d.containerName(t)
	if hasPrivateEngine(t) {
		network = cmp.Or(engineNetwork(t), "bridge")
	}

	if len(spec.Services) > 0 {
		own = expr.Strings(map[string]string{"network": network})
	}
	if !replacesRunner(spec) {
		own = expr.Strings(map[string]string{"id": name, "network": network})
	}
	for _, s := range spec.Services {
		id := d.serviceContainer(t, s.Name)
		all = all.With(s.Name, expr.Strings(map[string]string{"id": id, "network": network}))
	}
	return own, all
}

// engineNetwork returns the network that stands for the job's own in its private engine, for commands such as
// "docker run --network ${{ job.container.network }}". It returns "" for a job that would have no network at GitHub.
func engineNetwork(t Task) string {
	spec := t.Work.Spec
	hasContainer := spec.Workflow != nil && spec.Container != nil
	if spec.RunsActions() && len(spec.Services) > 0 || hasContainer {
		return "narwhal-job"
	}
	return ""
}

// describeNetwork updates the spec of a workflow's job once its network exists.
func (d *Docker) describeNetwork(s *attemptSetup) error {
	spec := s.workflowSpec
	if spec == nil {
		return nil
	}
	job := runtimeOf(spec)
	job.Container, job.Services = d.containerContexts(s.t, s.network)
	return supervise.WriteSpec(s.t.Dir, *spec)
}

// withImageChecks makes a workflow's job wait for the HEALTHCHECK of each service whose options have no other check.
func withImageChecks(t Task, images map[string]imageInfo) Task {
	if t.Work.Spec.Workflow == nil {
		return t
	}
	spec := *t.Work.Spec
	spec.Services = slices.Clone(spec.Services)
	for i, s := range spec.Services {
		spec.Services[i].Ready = cmp.Or(s.Ready, images[s.Image].ready)
	}
	t.Work.Spec = &spec
	return t
}

// The engine's defaults for a health check.
const (
	defaultPeriod        = 30 * time.Second // the interval and the timeout
	defaultStartInterval = 5 * time.Second
	defaultRetries       = 3
)

// checkInterval returns the time before and between the health checks of a service with a ready command.
//
// A workflow's service has Docker's interval. Images such as PostgreSQL's first run a temporary server that passes the
// usual check, and workflows rely on the first check coming later.
func (s *attemptSetup) checkInterval(service pipeline.Service) time.Duration {
	w := s.t.Work.Spec.Workflow
	if w == nil {
		return healthInterval
	}
	interval := cmp.Or(w.HealthIntervals[service.Name], s.images[service.Image].checkInterval, defaultPeriod)
	return max(min(interval, service.Ready.Timeout/2), time.Millisecond) // the engine rejects a shorter one
}

// intervalOf returns the time between the first checks of an image's HEALTHCHECK, or 0 for the default.
func intervalOf(check *container.HealthConfig) time.Duration {
	switch {
	case check == nil:
		return 0
	case check.StartPeriod > 0:
		return min(cmp.Or(check.Interval, defaultPeriod), cmp.Or(check.StartInterval, defaultStartInterval))
	}
	return check.Interval
}

// readyOf converts an image's HEALTHCHECK, and returns nil if it has none. The timeout is the time that the engine can take
// to report the container as unhealthy.
func readyOf(check *container.HealthConfig) *pipeline.Ready {
	if check == nil || len(check.Test) < 2 {
		return nil
	}
	command := check.Test[1:]
	if check.Test[0] == "CMD-SHELL" {
		command = append([]string{"/bin/sh", "-c"}, command...)
	}
	try := cmp.Or(check.Interval, defaultPeriod) + cmp.Or(check.Timeout, defaultPeriod)
	timeout := check.StartPeriod + time.Duration(cmp.Or(check.Retries, defaultRetries))*try
	return &pipeline.Ready{Command: command, Timeout: min(max(timeout, time.Minute), time.Hour)}
}
