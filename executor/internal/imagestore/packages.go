package imagestore

// This file keeps package images: images to which the dependencies of a step have been added. A package image has no
// tag. It is found only through its record, and only by a job that may use its base image.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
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

// Packages finds, builds and expires the package images in a Store. Its own state need not survive a restart.
type Packages struct {
	// Expiry is how long an image is reused. If it is 0, Sweep removes all recorded images.
	Expiry time.Duration

	store *Store
	scope label.Scope

	mu      sync.Mutex
	running map[string]*installation // by key
	// skipUntil lists the keys whose base image has all packages, and those whose installation failed.
	skipUntil map[string]time.Time
	latest    map[string]string // the last ID for each PackageRequest.NameKey
}

// PackageRequest is a job's request for a package image.
type PackageRequest struct {
	Key       string // identifies all inputs of the installation, including Base
	NameKey   string // like Key, but with the base image's name instead of its ID
	Base      string // image ID
	Container string // name of the container that Build creates
	// Build installs the packages and returns the new image's ID, or "" if the base image needs none.
	Build func(context.Context) (string, error)
}

// installation is a build of a package image that is in progress.
type installation struct {
	container string // name
	done      chan struct{}
}

// NewPackages returns the package images of the node that scope identifies.
func NewPackages(store *Store, scope label.Scope, expiry time.Duration) *Packages {
	return &Packages{
		Expiry: expiry, store: store, scope: scope,
		running: make(map[string]*installation), skipUntil: make(map[string]time.Time), latest: make(map[string]string),
	}
}

// lock waits until no other attempt is building the image with the given key. The caller must call unlock.
func (p *Packages) lock(ctx context.Context, key, containerName string) (unlock func(), err error) {
	own := &installation{containerName, make(chan struct{})}
	for {
		p.mu.Lock()
		other := p.running[key]
		if other == nil {
			p.running[key] = own
		}
		p.mu.Unlock()
		if other == nil {
			return func() {
				p.mu.Lock()
				defer p.mu.Unlock()
				delete(p.running, key)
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

func (p *Packages) skip(key string, period time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.skipUntil[key] = time.Now().Add(period)
}

func (p *Packages) skipped(key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.skipUntil[key])
}

// Owns reports whether a container belongs to a running installation.
func (p *Packages) Owns(found container.Summary) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(p.running)), func(i *installation) bool {
		return slices.Contains(found.Names, "/"+i.container)
	})
}

// Latest returns the result of the last Ensure with the given NameKey, or "" if there is none.
func (p *Packages) Latest(nameKey string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.latest[nameKey]
}

// Ensure returns the ID of a package image and adds it to hold. It builds the image if necessary. It returns "" if the
// base image needs none, disk space is short, or a recent build has failed.
func (p *Packages) Ensure(ctx context.Context, r PackageRequest, hold *Hold) (string, error) {
	id, err := p.findOrBuild(ctx, r, hold)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latest[r.NameKey] = id
	return id, err
}

func (p *Packages) findOrBuild(ctx context.Context, r PackageRequest, hold *Hold) (string, error) {
	unlock, err := p.lock(ctx, r.Key, r.Container)
	if err != nil {
		return "", err
	}
	defer unlock()
	for _, id := range p.store.records.withPackageKey(r.Key, time.Now().Add(-p.Expiry)) {
		if _, err := p.store.Inspect(ctx, id, hold); err == nil {
			p.store.records.markUsed(id, time.Now())
			return id, nil
		}
	}
	if p.skipped(r.Key) || p.store.lowSpace.Load() {
		return "", nil
	}
	id, err := p.build(ctx, r, hold)
	switch {
	case err != nil && ctx.Err() == nil:
		p.skip(r.Key, installRetryDelay)
	case err == nil && id == "":
		p.skip(r.Key, p.Expiry)
	}
	return id, err
}

// build builds an image and records it.
func (p *Packages) build(ctx context.Context, r PackageRequest, hold *Hold) (string, error) {
	id, err := r.Build(ctx)
	if err != nil || id == "" {
		return "", err
	}
	hold.add(id)
	// The image is private, with no accepted credentials, so that no job can use it by its ID.
	record := imageRecord{Pulled: true, Private: true, Used: time.Now(),
		Packages: &packageRecord{Key: r.Key, Base: r.Base, Created: time.Now()}}
	if err := p.store.records.addIfUnknown(id, record); err != nil {
		return "", err
	}
	return id, nil
}

// Sweep removes the package images that have expired, and those that a crash left without a record. It calls
// expired before it removes an expired image, so that the caller can stop using it.
func (p *Packages) Sweep(ctx context.Context, expired func(id string)) error {
	var errs []error
	for _, found := range p.store.records.candidates() {
		if found.Packages != nil && time.Since(found.Packages.Created) >= p.Expiry {
			expired(found.id) // if a container still uses it, a later sweep removes it
			_, err := p.store.removeImage(ctx, found)
			errs = append(errs, err)
		}
	}
	if p.Expiry <= 0 {
		return errors.Join(errs...)
	}
	options := client.ImageListOptions{All: true, Filters: p.scope.RoleFilter(label.RolePackages)}
	found, err := p.store.cfg.API.ImageList(ctx, options)
	if !p.prune() {
		return errors.Join(append(errs, err)...) // a running installation may not have recorded its image yet
	}
	for _, summary := range found.Items {
		if p.store.records.has(summary.ID) {
			continue
		}
		_, err := p.store.cfg.API.ImageRemove(ctx, summary.ID, client.ImageRemoveOptions{})
		if !errdefs.IsNotFound(err) && !errdefs.IsConflict(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, err)...)
}

// prune deletes outdated entries. It reports whether no installation is running.
func (p *Packages) prune() (idle bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.skipUntil, func(_ string, until time.Time) bool { return time.Now().After(until) })
	maps.DeleteFunc(p.latest, func(_, id string) bool { return !p.store.records.has(id) })
	return len(p.running) == 0
}
