package executor

// This file finds out whether the host or the job has caused a container to hang or die before its steps. The host has, if a
// container without any part of a job fails too.

import (
	"context"
	"errors"
	"fmt"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/emptyimage"
	"github.com/codepr/narwhal/executor/internal/label"
)

// probeStart returns an error if containers do not run. It starts one only after the failed start of a job's.
func (d *Docker) probeStart(ctx context.Context) error {
	if !d.health.startFailed.Swap(false) {
		return nil
	}

	err := d.runProbe(ctx)
	if err != nil && ctx.Err() == nil {
		err = d.runProbe(ctx) // Sweep may have removed the container
	}
	if err != nil {
		d.health.startFailed.Store(true)
		return fmt.Errorf("its container engine cannot run a container: %w", err)
	}
	return nil
}

// runProbe runs `narwhal version` in an empty image. The names are fixed, so that hung containers do not accumulate.
func (d *Docker) runProbe(ctx context.Context) error {
	name := fmt.Sprintf("narwhal-%s-%s", d.cfg.Node, label.RoleProbe)
	image := fmt.Sprintf("narwhal.invalid/probe:%s", d.cfg.Node)
	remove := func() error {
		err := d.removeAndWait(ctx, name)
		if err == nil {
			_, _ = d.api.ImageRemove(ctx, image, client.ImageRemoveOptions{Force: true}) // it may not exist
		}
		return err
	}

	if err := remove(); err != nil {
		return err
	}
	defer func() { _ = remove() }() // the next probe or Sweep retries

	switch err := d.createProbe(ctx, name, image); {
	case ctx.Err() != nil:
		return errors.Join(err, ctx.Err())
	case err != nil: // the engine's policy may refuse this container, and accept those of jobs
		d.log.Warn("cannot check whether containers start", "error", err)
		return nil
	}

	if _, err := d.api.ContainerStart(ctx, name, client.ContainerStartOptions{}); err != nil {
		return err
	}

	wait := d.api.ContainerWait(ctx, name, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case err := <-wait.Error:
		return err
	case result := <-wait.Result:
		if result.StatusCode != 0 {
			return fmt.Errorf("it exited with code %d", result.StatusCode)
		}
		return nil
	}
}

func (d *Docker) createProbe(ctx context.Context, name, image string) error {
	labels := d.scope.Labels(label.RoleProbe)
	if err := emptyimage.Create(ctx, d.api, image, labels); err != nil {
		return err
	}

	command := append(binaryCommand(len(d.libraries) > 0), "version")
	host := &container.HostConfig{
		NetworkMode: "none", CapDrop: []string{"ALL"}, Mounts: d.binaryMounts(),
		SecurityOpt: []string{"no-new-privileges", "label=disable"}, // SELinux would refuse the binary
	}
	_, err := d.api.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config: sidecarContainer(image, command, labels), HostConfig: host, Name: name,
	})
	return err
}
