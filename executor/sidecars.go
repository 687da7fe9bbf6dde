package executor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// stepContainerNames maps each image that needs a step container to that container's name. Step containers and
// services together are the job's sidecars.
func stepContainerNames(t Task) map[string]string {
	names := make(map[string]string)
	for _, step := range t.Work.Spec.Steps {
		if step.Image != "" && step.Image != t.Work.Spec.Image && step.Skip == "" && names[step.Image] == "" {
			names[step.Image] = fmt.Sprintf("s%d", len(names)+1)
		}
	}
	return names
}

func hasSidecars(t Task) bool { return len(t.Work.Spec.Services) > 0 || len(stepContainerNames(t)) > 0 }

// stepContainerSpecs returns the containers for the steps that have their own image. They join the network namespace
// of the job's container, which must be running. A server that one step starts is therefore at localhost for all
// steps.
func (d *Docker) stepContainerSpecs(s *attemptSetup, job string) []containerSpec {
	var specs []containerSpec
	names := stepContainerNames(s.t)
	for _, image := range slices.Sorted(maps.Keys(names)) {
		if s.images[image].unavailable != nil {
			continue
		}
		specs = append(specs, containerSpec{role: roleStepContainer, name: names[image], image: image,
			mounts: d.mounts(s.t, false), networkOf: job,
			config: container.Config{
				Entrypoint: d.superviseCommand("--satellite", names[image], containerJobDir),
				WorkingDir: containerWorkspace,
				StopSignal: supervise.StopSignalName,
			}})
	}
	return specs
}

// serviceSpecs returns the service containers. They must be started before the job's container.
func serviceSpecs(t Task) []containerSpec {
	var specs []containerSpec
	for _, s := range t.Work.Spec.Services {
		specs = append(specs, serviceSpec(s))
	}
	return specs
}

func serviceSpec(s pipeline.Service) containerSpec {
	spec := containerSpec{role: roleService, name: s.Name, image: s.Image, aliases: []string{s.Name}, config: container.Config{
		Hostname: s.Name, Cmd: s.Command, Env: envList(s.Env),
	}}
	if s.Ready != nil && len(s.Ready.Command) > 0 {
		spec.config.Healthcheck = &container.HealthConfig{
			Test: append([]string{"CMD"}, s.Ready.Command...), Interval: healthInterval, Timeout: s.Ready.Timeout,
			// The engine has no overall timeout for a health check, so awaitServices enforces it.
			StartPeriod: s.Ready.Timeout, Retries: 1 << 20,
		}
	}
	return spec
}

// startSidecars creates and starts the containers concurrently.
func (d *Docker) startSidecars(ctx context.Context, s *attemptSetup, specs []containerSpec) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, spec := range specs {
		group.Go(func() error {
			id, err := d.create(ctx, s, spec)
			if err == nil {
				err = d.api.ContainerStart(ctx, id, container.StartOptions{})
			}
			if err != nil {
				return fmt.Errorf("%s (image %s): %w", spec, spec.image, err)
			}
			return nil
		})
	}
	return group.Wait()
}

func (s containerSpec) String() string {
	if s.role == roleService {
		return "service " + s.name
	}
	return "step container"
}
