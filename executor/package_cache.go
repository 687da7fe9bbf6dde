package executor

// This file keeps package images: images to which the dependencies of a step have been added. A package image has no
// tag. It is found only through its record, and only by a job that may use its base image.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/pipeline"
)

// installRetryDelay is how long the jobs of a scope install their packages themselves after a package image could not
// be built.
const installRetryDelay = time.Hour

// packageRecord is the part of an imageRecord that only a package image has.
type packageRecord struct {
	Key     string    `json:"key"`
	Base    string    `json:"base"` // image ID
	Created time.Time `json:"created"`
}

// packageCache holds the state of package images that need not survive a restart.
type packageCache struct {
	mu      sync.Mutex
	running map[string]*installation // by key
	// skipUntil lists the keys whose base image has all packages, and those whose installation failed.
	skipUntil map[string]time.Time
	latest    map[string]string // the last ID for each key that has an image name as its base
}

// installation is a build of a package image that is in progress.
type installation struct {
	container string // name
	done      chan struct{}
}

func newPackageCache() *packageCache {
	return &packageCache{
		running: make(map[string]*installation), skipUntil: make(map[string]time.Time), latest: make(map[string]string),
	}
}

// lock waits until no other attempt is building the image with the given key. The caller must call unlock.
func (c *packageCache) lock(ctx context.Context, key, containerName string) (unlock func(), err error) {
	own := &installation{containerName, make(chan struct{})}
	for {
		c.mu.Lock()
		other := c.running[key]
		if other == nil {
			c.running[key] = own
		}
		c.mu.Unlock()
		if other == nil {
			return func() {
				c.mu.Lock()
				defer c.mu.Unlock()
				delete(c.running, key)
				close(own.done)
			}, nil
		}
		select {
		case <-other.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (c *packageCache) skip(key string, period time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipUntil[key] = time.Now().Add(period)
}

func (c *packageCache) skipped(key string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.skipUntil[key])
}

// owns reports whether a container belongs to a running installation.
func (c *packageCache) owns(found container.Summary) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(c.running)), func(i *installation) bool {
		return slices.Contains(found.Names, "/"+i.container)
	})
}

// expectedImage returns the package image that the job's container will probably use, or else the job's image.
func (c *packageCache) expectedImage(t Task) string {
	name := t.Work.Spec.Image
	request, _ := packageRequestOf(t, name)
	if request == nil {
		return name
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if id := c.latest[request.key(name)]; id != "" {
		return id
	}
	return name
}

// usePackageImages makes the attempt's containers start from package images where possible.
func (d *Docker) usePackageImages(ctx context.Context, t Task, images map[string]imageInfo, hold *imageHold) {
	for name, id := range d.findPackageImages(ctx, t, images, hold) {
		info := images[name]
		info.withPackages = id
		images[name] = info
		request, _ := packageRequestOf(t, name)
		t.logf(d.cfg.LogLimit, "using a cached image of %s with %s", name, strings.Join(request.packages, ", "))
	}
}

// findPackageImages returns the IDs of the attempt's package images, by the name of their base image. It builds missing
// ones. If that fails, the step installs its packages itself and reports any error.
func (d *Docker) findPackageImages(
	ctx context.Context, t Task, images map[string]imageInfo, hold *imageHold,
) map[string]string {
	if d.cfg.PackageExpiry <= 0 {
		return nil
	}
	ids := make(map[string]string)
	for name, base := range images {
		request, step := packageRequestOf(t, name)
		// A commit omits the files in volumes.
		if request == nil || base.id == "" || len(base.volumes) > 0 || !isRoot(stepProfile(t.Work.Spec, step).runsAs(images)) {
			continue
		}
		id := d.packageImage(ctx, t, step, request, base, hold)
		d.packages.mu.Lock()
		d.packages.latest[request.key(name)] = id
		d.packages.mu.Unlock()
		if id != "" {
			ids[name] = id
		}
	}
	return ids
}

// packageImage returns the ID of one package image, or "" if the base image needs none or the build fails.
func (d *Docker) packageImage(
	ctx context.Context, t Task, step *pipeline.Step, request *packageRequest, base imageInfo, hold *imageHold,
) string {
	key, name := request.key(base.id), fmt.Sprintf("narwhal-%s-%s-%s", d.cfg.Node, label.RolePackages, newSlotID())
	unlock, err := d.packages.lock(ctx, key, name)
	if err != nil {
		return ""
	}
	defer unlock()
	for _, id := range d.store.withPackageKey(key, time.Now().Add(-d.cfg.PackageExpiry)) {
		if _, err := d.inspectImage(ctx, id, hold); err == nil {
			d.store.markUsed(id, time.Now())
			return id
		}
	}
	if d.packages.skipped(key) || d.lowSpace.Load() {
		return ""
	}
	id, err := d.buildPackageImage(ctx, t, installSpec{name, step, request, base}, hold)
	switch {
	case err != nil && ctx.Err() == nil:
		t.logf(d.cfg.LogLimit, "cannot cache the packages of step %s: %v; the step will install them", step.Name, err)
		d.packages.skip(key, installRetryDelay)
	case err == nil && id == "":
		d.packages.skip(key, d.cfg.PackageExpiry)
	}
	return id
}

// withPackageKey returns the IDs of the package images that have a key and were created after the given time.
func (s *imageStore) withPackageKey(key string, after time.Time) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, entry := range s.images {
		if p := entry.Packages; p != nil && p.Key == key && p.Created.After(after) {
			ids = append(ids, id)
		}
	}
	return ids
}

// sweepPackageImages removes the package images that have expired, and those that a crash left without a record.
func (d *Docker) sweepPackageImages(ctx context.Context) error {
	var errs []error
	for _, c := range d.store.candidates() {
		if c.Packages != nil && time.Since(c.Packages.Created) >= d.cfg.PackageExpiry {
			d.warm.forgetImage(c.id) // if it has a warm container, the next sweep removes it
			_, err := d.removeImage(ctx, c)
			errs = append(errs, err)
		}
	}
	if d.cfg.PackageExpiry <= 0 {
		return errors.Join(errs...)
	}
	found, err := d.api.ImageList(ctx, image.ListOptions{All: true, Filters: d.scope.RoleFilter(label.RolePackages)})
	if !d.packages.prune(d.store) {
		return errors.Join(append(errs, err)...) // a running installation may not have recorded its image yet
	}
	for _, summary := range found {
		if d.store.has(summary.ID) {
			continue
		}
		_, err := d.api.ImageRemove(ctx, summary.ID, image.RemoveOptions{})
		if !errdefs.IsNotFound(err) && !errdefs.IsConflict(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, err)...)
}

// forgetImage makes the pool remove the warm containers of an image, and create no more.
func (w *warmPool) forgetImage(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key := range w.uses {
		if key.image == id {
			delete(w.uses, key)
			w.unsaved = true
			w.wake()
		}
	}
}

// prune deletes outdated entries. It reports whether no installation is running.
func (c *packageCache) prune(store *imageStore) (idle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.skipUntil, func(_ string, until time.Time) bool { return time.Now().After(until) })
	maps.DeleteFunc(c.latest, func(_, id string) bool { return !store.has(id) })
	return len(c.running) == 0
}
