package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
)

const cleanupTimeout = 2 * time.Minute

// EmptyDir deletes the contents of dir, using a container that runs as root. A killed job leaves files that belong
// to the job's user, which narwhal may not be allowed to delete. EmptyDir continues after ctx ends.
func (d *Docker) EmptyDir(ctx context.Context, dir string) (err error) {
	if info, err := os.Lstat(dir); err != nil || !info.IsDir() { // the engine would follow a link
		return cmp.Or(err, fmt.Errorf("empty %s: not a directory", dir))
	}
	ctx, cancel := context.WithTimeout(d.cleanupContext(ctx), cleanupTimeout)
	defer cancel()
	id, err := d.createCleanup(ctx, dir)
	if err != nil {
		return fmt.Errorf("create a container to empty %s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, d.remove(d.cleanupContext(ctx), id)) }()
	if _, err := d.api.ContainerStart(ctx, id, client.ContainerStartOptions{}); err != nil {
		return fmt.Errorf("start a container to empty %s: %w", dir, err)
	}
	wait := d.api.ContainerWait(ctx, id, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case err := <-wait.Error:
		return fmt.Errorf("wait for the container that empties %s: %w", dir, err)
	case exit := <-wait.Result:
		if exit.StatusCode != 0 {
			return fmt.Errorf("the container that empties %s exited with status %d", dir, exit.StatusCode)
		}
		return nil
	}
}

// createCleanup creates the container for EmptyDir. It runs only narwhal's own binary.
func (d *Docker) createCleanup(ctx context.Context, dir string) (string, error) {
	engine, err := d.engine(ctx)
	if err != nil {
		return "", err
	}
	imageID, err := d.cleanupImage(ctx)
	if err != nil {
		return "", err
	}
	config := &container.Config{
		Image: imageID, User: "0:0", WorkingDir: "/",
		Entrypoint:  d.superviseCommand("--empty", containerWorkspace),
		Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
		Labels:      d.scope.Labels(label.RoleCleanup),
	}
	noInit := false
	host := &container.HostConfig{
		NetworkMode: "none", ReadonlyRootfs: true, Init: &noInit, LogConfig: container.LogConfig{Type: "none"},
		CapDrop: []string{"ALL"}, CapAdd: []string{"DAC_OVERRIDE", "FOWNER"}, SecurityOpt: []string{"no-new-privileges"},
		Mounts: append(d.binaryMounts(), mount.Mount{Type: mount.TypeBind, Source: dir, Target: containerWorkspace}),
	}
	if engine.SELinux {
		relabelMounts(host)
	}
	created, err := d.api.ContainerCreate(ctx, client.ContainerCreateOptions{Config: config, HostConfig: host})
	return created.ID, err
}

// cleanupImage returns the image of the latest job, or else the smallest local image. Any image
// works, because the binary needs none of its files.
func (d *Docker) cleanupImage(ctx context.Context) (string, error) {
	images, err := d.api.ImageList(ctx, client.ImageListOptions{})
	if err != nil {
		return "", err
	}
	// Any node on this engine can remove its empty images at any time.
	images.Items = slices.DeleteFunc(images.Items, func(i image.Summary) bool {
		return i.Labels[label.Role] == label.RoleNetns || i.Labels[label.Role] == label.RoleMounter
	})
	if len(images.Items) == 0 {
		return "", errors.New("the engine has no image")
	}
	if id := d.latestImage.Load(); id != nil && slices.ContainsFunc(images.Items, func(i image.Summary) bool { return i.ID == *id }) {
		return *id, nil
	}
	return slices.MinFunc(images.Items, func(a, b image.Summary) int { return cmp.Compare(a.Size, b.Size) }).ID, nil
}
