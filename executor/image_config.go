package executor

// This file reads the configuration of images.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
)

// defaultPath is the PATH of a container whose image sets none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// describeImage converts the engine's description of a local image.
func (d *Docker) describeImage(ctx context.Context, found image.InspectResponse) (imageInfo, error) {
	config := &container.Config{}
	switch c := found.Config; {
	case found.Architecture == "":
		// The containerd image store omits the architecture and the configuration after a pull that skipped a layer,
		// which it had under another compression.
		var err error
		if config, err = d.configFromContainer(ctx, found.ID); err != nil {
			return imageInfo{}, fmt.Errorf("read the configuration of image %s: %w", found.ID, err)
		}
	case c != nil:
		config = &container.Config{
			User: c.User, Env: c.Env, Entrypoint: c.Entrypoint, Cmd: c.Cmd, WorkingDir: c.WorkingDir, Volumes: c.Volumes,
			Healthcheck: c.Healthcheck,
		}
	}
	path := defaultPath
	for _, entry := range config.Env {
		if value, ok := strings.CutPrefix(entry, "PATH="); ok {
			path = value
		}
	}
	return imageInfo{
		id: found.ID, user: config.User, caFiles: caFiles(config.Env), volumes: slices.Sorted(maps.Keys(config.Volumes)),
		command: imageCommand{config.Entrypoint, config.Cmd, config.WorkingDir},
		path:    path, ready: readyOf(config.Healthcheck), checkInterval: intervalOf(config.Healthcheck),
		setsHome: slices.ContainsFunc(config.Env, func(entry string) bool {
			return strings.HasPrefix(entry, "HOME=") && entry != "HOME="
		}),
	}, nil
}

// configFromContainer returns the configuration that a container gets from an image. The container never starts. After
// a crash, Sweep removes it.
func (d *Docker) configFromContainer(ctx context.Context, imageID string) (*container.Config, error) {
	request := &container.Config{Image: imageID, Labels: d.scope.Labels(label.RoleProbe)}
	for ctx.Err() == nil {
		// Do not cancel the request. The engine would create the container anyway.
		created, err := d.api.ContainerCreate(d.cleanupContext(ctx), client.ContainerCreateOptions{
			Config:     request,
			HostConfig: &container.HostConfig{NetworkMode: "none"},
		})
		if err != nil && request.Cmd == nil && strings.Contains(strings.ToLower(err.Error()), "no command") {
			request.Cmd = []string{"none"} // the image has neither an entrypoint nor a command
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("create container: %w", err)
		}
		inspected, err := d.api.ContainerInspect(ctx, created.ID, client.ContainerInspectOptions{})
		if errdefs.IsNotFound(err) { // Sweep ran meanwhile
			continue
		}
		if err := errors.Join(err, d.remove(d.cleanupContext(ctx), created.ID)); err != nil {
			return nil, err
		}
		if request.Cmd != nil {
			inspected.Container.Config.Cmd = nil
		}
		return inspected.Container.Config, nil
	}
	return nil, ctx.Err()
}
