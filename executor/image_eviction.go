package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"

	"github.com/codepr/narwhal/pipeline"
)

// Root returns the engine's data directory, which holds its images.
func (d *Docker) Root(ctx context.Context) (string, error) {
	info, err := d.api.Info(ctx)
	if err != nil {
		return "", fmt.Errorf("query the engine's data directory: %w", err)
	}
	return info.DockerRootDir, nil
}

// NextImage returns the time of last use of the image that Tidy would remove next. ok is false if no image can be
// removed.
func (d *Docker) NextImage(ctx context.Context) (used time.Time, ok bool, err error) {
	containers, err := d.api.ContainerList(ctx, container.ListOptions{All: true})
	if err != nil {
		return time.Time{}, false, fmt.Errorf("find an image to remove: %w", err)
	}
	busy := make(map[string]bool)
	for _, c := range containers {
		busy[c.ImageID] = true
	}
	for _, c := range d.store.candidates() {
		if !busy[c.id] && !d.store.isHeld(c.id) {
			return c.Used, true, nil
		}
	}
	return time.Time{}, false, nil
}

// Tidy prunes images, least recently used first, until it has freed want bytes or no image can be removed. An image
// can be removed if narwhal pulled it, no container uses it, and it has no tag that narwhal did not request. freed
// is the sum of the images' reported sizes, although layers that other images share remain on disk.
func (d *Docker) Tidy(ctx context.Context, want int64) (freed int64, err error) {
	containers, err := d.api.ContainerList(ctx, container.ListOptions{All: true})
	if err != nil {
		return 0, fmt.Errorf("prune images: %w", err)
	}
	busy := make(map[string]bool)
	for _, c := range containers {
		busy[c.ImageID] = true
	}
	var errs []error
	for _, c := range d.store.candidates() {
		if freed >= want {
			break
		}
		if busy[c.id] {
			continue
		}
		size, err := d.removeImage(ctx, c)
		freed += size
		errs = append(errs, err)
	}
	return freed, errors.Join(errs...)
}

// removeImage removes an image and returns its size. It returns 0 if the image is in use.
func (d *Docker) removeImage(ctx context.Context, c candidate) (int64, error) {
	d.pruneMu.Lock()
	defer d.pruneMu.Unlock()
	if d.store.isHeld(c.id) {
		return 0, nil
	}
	found, err := d.api.ImageInspect(ctx, c.id)
	if errdefs.IsNotFound(err) {
		return 0, d.store.drop(c.id)
	}
	if err != nil {
		return 0, fmt.Errorf("prune image %s: %w", c.Names, err)
	}
	for _, tag := range found.RepoTags {
		if !c.hasName(tag) {
			return 0, nil
		}
	}
	for _, name := range append(found.RepoTags, c.id) {
		_, err := d.api.ImageRemove(ctx, name, image.RemoveOptions{PruneChildren: c.Packages == nil})
		switch {
		case errdefs.IsConflict(err):
			return 0, nil
		case err != nil && !errdefs.IsNotFound(err):
			return 0, fmt.Errorf("prune image %s: %w", name, err)
		}
	}
	d.log.Info("removed unused image", "image", c.Names, "id", c.id, "used", c.Used, "bytes", found.Size)
	return found.Size, d.store.drop(c.id)
}

// hasName reports whether narwhal requested the image under the name tag. Names are normalized, because the engine
// shortens them.
func (c candidate) hasName(tag string) bool {
	tag = pipeline.ImageName(tag)
	return slices.ContainsFunc(c.Names, func(name string) bool { return pipeline.ImageName(name) == tag })
}
