package executor

// This file checks whether a host can give jobs a private engine.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/emptyimage"
	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/internal/job/engine"
	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// The first version of Linux with ID-mapped mounts.
const minKernelMajor, minKernelMinor = 5, 12

// checkPrivateEngine returns the reason why jobs on this engine cannot have their own, or nil.
func (e *Engine) checkPrivateEngine() error {
	const fix = "; use another host, or remove engine from this node's --allow"
	switch {
	case e.podman:
		return errors.New("a private engine needs Docker, and this host has Podman" + fix)
	case e.Rootless || e.UserNS:
		return errors.New("a private engine needs a Docker that is not rootless and has no userns-remap" + fix)
	case e.hasKernelBefore(minKernelMajor, minKernelMinor):
		return fmt.Errorf("a private engine needs Linux %d.%d, and this host has %s%s", minKernelMajor, minKernelMinor, e.kernel, fix)
	}
	return nil
}

// CheckPrivateEngine returns the reason why jobs cannot have a Docker engine of their own, or nil. It pulls nothing: a
// sidecar in an empty image creates an engine's namespaces, mounts and routes, and exits. Dir must be on the file system
// of the workspaces.
func (c DockerConfig) CheckPrivateEngine(ctx context.Context) error {
	api, err := engineclient.Connect(c.Host, nil, defaultResponseTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = api.Close() }()

	host, err := queryEngine(ctx, api)
	if err != nil {
		return err
	}
	if err := host.checkPrivateEngine(); err != nil {
		return err
	}

	err = c.probeEngine(ctx, api)
	if errors.Is(err, errSidecarExited) || errdefs.IsNotFound(err) || errdefs.IsConflict(err) {
		return c.probeEngine(ctx, api) // Sweep may have removed the container
	}
	return err
}

func (c DockerConfig) probeEngine(ctx context.Context, api *engineclient.Conn) error {
	libraries, err := libraryMounts(c.Binary)
	if err != nil {
		return err
	}
	isDynamic := len(libraries) > 0
	labels := label.Scope{Cluster: c.Cluster, Node: c.Node}.Labels(label.RoleProbe)

	s := &engineSidecar{config: engine.Config{Probe: true, Command: superviseCommand(isDynamic, "--engine-daemon", "/")}}
	s.mounts = append(libraries, readOnlyBind(c.Binary, containerBinary))
	s.share(c.Dir, containerWorkspace)
	s.mounts[len(s.mounts)-1].ReadOnly = true
	s.mounts = append(s.mounts, mount.Mount{
		Type: mount.TypeVolume, Target: engine.DataDir, VolumeOptions: &mount.VolumeOptions{Labels: labels},
	})
	s.config.Shared = append(s.config.Shared, engine.Share{Source: engine.DataDir, Target: containerTempDir})

	host, err := confineSidecar(&container.HostConfig{LogConfig: container.LogConfig{Type: "none"}})
	if err != nil {
		return err
	}
	host.Mounts = s.mounts
	host.NetworkMode = "none"

	uncanceled, cancel := withProbeGrace(ctx)
	defer cancel()
	name := "narwhal.invalid/probe:" + strings.ToLower(rand.Text())
	if err := emptyimage.Create(uncanceled, api, name, labels); err != nil {
		return err
	}
	defer func() { _, _ = api.ImageRemove(uncanceled, name, client.ImageRemoveOptions{Force: true}) }()

	config := sidecarContainer(name, superviseCommand(isDynamic, "--engine", "/"), labels)
	created, err := api.ContainerCreate(uncanceled, client.ContainerCreateOptions{
		Config:     config,
		HostConfig: host,
	})
	if err != nil {
		return fmt.Errorf("create a container: %w", err)
	}
	defer func() {
		_, _ = api.ContainerRemove(uncanceled, created.ID, client.ContainerRemoveOptions{
			Force: true, RemoveVolumes: true,
		})
	}()
	return runSidecar(ctx, api, created.ID, &s.config)
}
