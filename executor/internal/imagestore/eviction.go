package imagestore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/pipeline"
)

// NextEviction returns the time of last use of the image that Evict would remove next. ok is false if no image can be
// removed.
func (s *Store) NextEviction(ctx context.Context) (used time.Time, ok bool, err error) {
	containers, err := s.cfg.API.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return time.Time{}, false, fmt.Errorf("find an image to remove: %w", err)
	}
	busy := make(map[string]bool)
	for _, c := range containers.Items {
		busy[c.ImageID] = true
	}
	for _, c := range s.records.candidates() {
		if !busy[c.id] && !s.records.isHeld(c.id) {
			return c.Used, true, nil
		}
	}
	return time.Time{}, false, nil
}

// Evict removes images, least recently used first, until it has freed want bytes or no image can be removed. It keeps
// the images that narwhal did not pull, that a container uses, or that have a tag which narwhal did not request.
func (s *Store) Evict(ctx context.Context, want int64) (freed int64, err error) {
	containers, err := s.cfg.API.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return 0, fmt.Errorf("prune images: %w", err)
	}
	busy := make(map[string]bool)
	for _, c := range containers.Items {
		busy[c.ImageID] = true
	}
	var errs []error
	for _, c := range s.records.candidates() {
		if freed >= want {
			break
		}
		if busy[c.id] {
			continue
		}
		size, err := s.removeImage(ctx, c)
		freed += size
		errs = append(errs, err)
	}
	return freed, errors.Join(errs...)
}

// removeImage removes an image and returns its size. It returns 0 if the image is in use.
func (s *Store) removeImage(ctx context.Context, c candidate) (int64, error) {
	s.pruneMu.Lock()
	defer s.pruneMu.Unlock()
	if s.records.isHeld(c.id) {
		return 0, nil
	}
	found, err := s.cfg.API.ImageInspect(ctx, c.id)
	if errdefs.IsNotFound(err) {
		return 0, s.records.drop(c.id)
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
		_, err := s.cfg.API.ImageRemove(ctx, name, client.ImageRemoveOptions{PruneChildren: c.Packages == nil})
		switch {
		case errdefs.IsConflict(err):
			return 0, nil
		case err != nil && !errdefs.IsNotFound(err):
			return 0, fmt.Errorf("prune image %s: %w", name, err)
		}
	}
	s.cfg.Log.Info("removed unused image", "image", c.Names, "id", c.id, "used", c.Used, "bytes", found.Size)
	return found.Size, s.records.drop(c.id)
}

// hasName reports whether narwhal requested the image under the name tag. Names are normalized, because the engine
// shortens them.
func (c candidate) hasName(tag string) bool {
	tag = pipeline.ImageName(tag)
	return slices.ContainsFunc(c.Names, func(name string) bool { return pipeline.ImageName(name) == tag })
}
