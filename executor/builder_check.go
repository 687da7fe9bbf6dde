package executor

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// Check examines the builder on the engine at host, which is empty for the default socket. It pulls nothing. If the
// image is present, it runs `buildah --version` in a container without mounts or a network, and removes that. The
// container belongs to the given node, whose Sweep removes it after a crash.
func (c BuilderConfig) Check(ctx context.Context, host, cluster string, node fsm.NodeID) (imagebuild.Setup, error) {
	api, err := engineclient.Connect(host, nil, defaultResponseTimeout)
	if err != nil {
		return imagebuild.Setup{}, err
	}
	defer func() { _ = api.Close() }()
	engine, err := queryEngine(ctx, api)
	if err != nil {
		return imagebuild.Setup{}, err
	}
	setup := imagebuild.Setup{Image: c.imageOn(ctx, api), AppArmor: engine.appArmor, Profile: c.profile(engine)}
	if engine.appArmor {
		setup.LoadedProfiles = imagebuild.LoadedProfiles(os.DirFS("/sys"))
	}
	if _, err := api.ImageInspect(ctx, setup.Image); errdefs.IsNotFound(err) {
		return setup, nil
	}
	setup.Present = true
	for range 2 { // Sweep may remove the container while it is in use
		setup.VersionOutput, setup.VersionErr = buildahVersion(ctx, api, setup.Image, label.Scope{Cluster: cluster, Node: node})
		if setup.VersionOutput != "" || ctx.Err() != nil {
			break
		}
	}
	return setup, nil
}

// probeGrace is how long a check waits for the engine after its context has ended.
const probeGrace = 2 * time.Second

// withProbeGrace returns the context for the calls that create and remove a check's container. The engine would create
// it anyway, so these calls get more time. They are still limited, because the caller must report in time.
func withProbeGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	uncanceled, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(probeGrace, cancel) })
	return uncanceled, func() {
		stop()
		cancel()
	}
}

// buildahVersion returns the output of `buildah --version` in an image.
func buildahVersion(ctx context.Context, api *engineclient.Conn, image string, scope label.Scope) (string, error) {
	config := &container.Config{
		Image: image, Entrypoint: []string{"buildah", "--version"}, User: "0:0", NetworkDisabled: true,
		Labels: scope.Labels(label.RoleProbe),
	}
	host := &container.HostConfig{
		NetworkMode: "none", CapDrop: []string{"ALL"}, SecurityOpt: []string{"no-new-privileges"}, AutoRemove: true,
	}
	uncanceled, cancel := withProbeGrace(ctx)
	defer cancel()
	created, err := api.ContainerCreate(uncanceled, client.ContainerCreateOptions{
		Config:     config,
		HostConfig: host,
	})
	if err != nil {
		return "", fmt.Errorf("create a container: %w", err)
	}
	defer func() {
		_, _ = api.ContainerRemove(uncanceled, created.ID, client.ContainerRemoveOptions{
			Force: true, RemoveVolumes: true,
		})
	}()
	stream, err := api.ContainerAttach(ctx, created.ID, client.ContainerAttachOptions{
		Stream: true, Stdout: true, Stderr: true,
	})
	if err != nil {
		return "", fmt.Errorf("attach to a container: %w", err)
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, stream.Close)()
	if _, err := api.ContainerStart(ctx, created.ID, client.ContainerStartOptions{}); err != nil {
		if strings.Contains(err.Error(), "not found in $PATH") {
			return "no buildah in its PATH", nil
		}
		return "", fmt.Errorf("start a container: %w", err)
	}
	var output strings.Builder
	if _, err := stdcopy.StdCopy(&output, &output, io.LimitReader(stream.Reader, 64<<10)); err != nil {
		return "", fmt.Errorf("wait for buildah: %w", cmp.Or(ctx.Err(), err))
	}
	return output.String(), nil
}
