package executor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// stepContainerNames maps the index of each step that needs a step container to that container's name. Steps with the
// same image, user and host access share a container, except plugins. Step containers, services and the Docker proxy
// are the job's sidecars.
func stepContainerNames(t Task) map[int]string {
	names, byKey := make(map[int]string), make(map[string]string)
	for i, step := range t.Work.Spec.Steps {
		switch p := stepProfile(t.Work.Spec, &step); {
		case step.Skip != "":
		case step.Build != nil:
			names[i] = fmt.Sprintf("b%d", i+1)
		case step.Plugin != nil:
			names[i] = fmt.Sprintf("p%d", i+1)
		case p.image != t.Work.Spec.Image || step.Host != nil:
			key := p.containerKey()
			byKey[key] = cmp.Or(byKey[key], fmt.Sprintf("s%d", len(byKey)+1))
			names[i] = byKey[key]
		}
	}
	return names
}

func hasSidecars(t Task) bool {
	return len(t.Work.Spec.Services) > 0 || hasStepContainers(t) || usesDocker(t)
}

// stepContainerSpecs returns the containers for the steps that have their own image. They join the network namespace
// of the job's container, which must be running. A server that one step starts is therefore at localhost for all
// steps.
func (d *Docker) stepContainerSpecs(s *attemptSetup, job string) []containerSpec {
	var specs []containerSpec
	names := stepContainerNames(s.t)
	for _, i := range slices.Sorted(maps.Keys(names)) {
		name, image := names[i], cmp.Or(s.t.Work.Spec.Steps[i].Image, s.t.Work.Spec.Image)
		shared := slices.ContainsFunc(specs, func(c containerSpec) bool { return c.name == name })
		if shared || s.images[image].unavailable != nil {
			continue
		}
		spec := d.stepContainerSpec(s.t, name, image, job)
		spec.commands = s.t.Work.Spec.Steps[i].Plugin == nil && s.t.Work.Spec.Steps[i].Build == nil
		if s.t.Work.Spec.Steps[i].Build != nil {
			d.makeBuilder(&spec, s.t, i)
		}
		if step := s.isolated[name]; step != nil {
			d.isolateContainer(&spec, step)
		}
		specs = append(specs, spec)
	}
	return append(specs, d.actionContainerSpecs(s, job)...)
}

func (d *Docker) stepContainerSpec(t Task, name, image, job string) containerSpec {
	return containerSpec{role: label.RoleStepContainer, name: name, image: image, mounts: d.mounts(t, false), networkOf: job,
		config: container.Config{
			Entrypoint: d.superviseCommand("--satellite", name, containerJobDir),
			WorkingDir: containerWorkspace,
			StopSignal: supervise.StopSignalName,
		}}
}

// serviceSpecs returns the service containers.
func (d *Docker) serviceSpecs(s *attemptSetup) []containerSpec {
	var specs []containerSpec
	for _, service := range s.t.Work.Spec.Services {
		spec := s.serviceSpec(service)
		d.addServiceSecrets(s, &spec, service)
		specs = append(specs, spec)
	}
	return specs
}

func (s *attemptSetup) serviceSpec(service pipeline.Service) containerSpec {
	spec := containerSpec{role: label.RoleService, name: service.Name, image: service.Image, aliases: []string{service.Name},
		config: container.Config{Hostname: service.Name, Cmd: service.Command, Env: envList(service.Env)}}
	if hasReadyCommand(service) {
		spec.config.Healthcheck = &container.HealthConfig{
			Test:     append([]string{"CMD"}, service.Ready.Command...),
			Interval: s.checkInterval(service), Timeout: service.Ready.Timeout,
			// The engine has no overall timeout for a health check, so awaitServices enforces it.
			StartPeriod: service.Ready.Timeout, Retries: 1 << 20,
		}
	}
	return spec
}

// startSidecars creates and starts the containers concurrently.
func (d *Docker) startSidecars(ctx context.Context, s *attemptSetup, specs []containerSpec) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, spec := range specs {
		group.Go(func() error {
			if err := d.createAndStart(ctx, s, spec); err != nil {
				return fmt.Errorf("%s (image %s): %w", spec, spec.image, err)
			}
			return nil
		})
	}
	return group.Wait()
}

func (s containerSpec) String() string {
	switch s.role {
	case label.RoleService:
		return "service " + s.name
	case label.RoleProxy:
		return "Docker proxy"
	}
	return "step container"
}
