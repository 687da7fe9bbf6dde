package executor

// This file serves the requests that a job makes for its services through its private engine.

import (
	"context"
	"path/filepath"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/internal/job/jobsocket"
)

// servicesDir has the socket of dockerproxy.ServeServices. It is in the attempt's directory, and only the engine's
// sidecar mounts it.
const servicesDir = "services"

// serviceContainer returns the name of the container of a job's service.
func (d *Docker) serviceContainer(t Task, service string) string {
	return d.containerName(t) + "-" + label.RoleService + "-" + service
}

// enterableServices returns the containers in which the job's steps may run commands. They must not get the host access
// of a service.
func (d *Docker) enterableServices(t Task) (containers []string) {
	for _, s := range t.Work.Spec.Services {
		if s.Host == nil {
			containers = append(containers, d.serviceContainer(t, s.Name))
		}
	}
	return containers
}

// serveServices returns when ctx ends, or at once if the job has no service to enter.
func (r *dockerRun) serveServices(ctx context.Context) error {
	containers := r.d.enterableServices(r.t)
	if len(containers) == 0 {
		return nil
	}

	if err := r.t.mkdir(servicesDir, 0o755); err != nil {
		return err
	}
	l, remove, err := jobsocket.Listen(filepath.Join(r.t.Dir, servicesDir), dockerproxy.ServicesSocket)
	if err != nil {
		return err
	}
	defer remove()

	dockerproxy.ServeServices(ctx, l, r.d.api, containers)
	return nil
}
