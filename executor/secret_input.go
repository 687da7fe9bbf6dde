package executor

// This file sends secrets to the standard input of a sidecar. The engine stores a container's settings on disk, but not
// its input.

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// containerServiceDir is a tmpfs that holds the variables of a service's ready command.
const containerServiceDir = "/narwhal/service"

func jsonInput[T imagebuild.Config | supervise.IsolatedStep | supervise.ServiceStart | supervise.Step](v *T) []byte {
	data, _ := json.Marshal(v) // cannot fail: the types hold only strings, numbers, lists and maps
	return data
}

// createAndStart starts a sidecar, and sends its input if it has any.
func (d *Docker) createAndStart(ctx context.Context, s *attemptSetup, spec containerSpec) error {
	spec.config.OpenStdin, spec.config.StdinOnce = spec.input != nil, spec.input != nil
	id, err := d.create(ctx, s, spec)
	if err != nil {
		return err
	}
	if spec.input == nil {
		_, err := d.api.ContainerStart(ctx, id, client.ContainerStartOptions{})
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, d.cfg.Answer)
	defer cancel()
	stdin, err := d.api.ContainerAttach(ctx, id, client.ContainerAttachOptions{Stream: true, Stdin: true})
	if err != nil {
		return fmt.Errorf("attach to the container: %w", err)
	}
	defer stdin.Close()
	defer context.AfterFunc(ctx, stdin.Close)()
	if _, err := d.api.ContainerStart(ctx, id, client.ContainerStartOptions{}); err != nil {
		return err
	}
	if _, err := stdin.Conn.Write(spec.input); err != nil {
		return fmt.Errorf("send secrets to the container: %w", err)
	}
	return nil
}

// addServiceSecrets makes the container c of a service start through narwhal, which adds the secrets to its
// environment. A ready command on Podman takes the same route, because Podman splits the arguments of a health check
// at spaces. For other services it does nothing.
func (d *Docker) addServiceSecrets(s *attemptSetup, c *containerSpec, service pipeline.Service) {
	var start supervise.ServiceStart
	secrets := s.t.supervisorSecrets()
	for _, name := range slices.Sorted(maps.Keys(service.SecretEnv)) {
		if value, ok := secrets[service.SecretEnv[name]]; ok || s.t.Work.Spec.Workflow != nil {
			start.Env = append(start.Env, name+"="+value)
		}
	}
	if checksOnPodman := s.engine.podman && hasReadyCommand(service); start.Env == nil && !checksOnPodman {
		return
	}
	start.Argv = s.images[service.Image].command.argv(service.Container, service.Command)
	c.config.Entrypoint, c.config.Cmd = d.superviseCommand("--service", containerServiceDir), nil
	c.mounts = append(c.mounts, d.binaryMounts()...)
	if hasReadyCommand(service) {
		start.Check = service.Ready.Command
		c.config.Healthcheck.Test = append([]string{"CMD"}, d.superviseCommand("--service-check", containerServiceDir)...)
		c.mounts = append(c.mounts, mount.Mount{Type: mount.TypeTmpfs, Target: containerServiceDir,
			TmpfsOptions: &mount.TmpfsOptions{Mode: 0o777}})
	}
	c.input = jsonInput(&start)
}
