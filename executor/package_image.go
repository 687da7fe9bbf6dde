package executor

// This file selects the package images of an attempt. imagestore.Packages keeps them.

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/executor/internal/imagestore"
	"github.com/codepr/narwhal/executor/internal/label"
)

// expectedImage returns the package image that the job's container will probably use, or else the job's image.
func (d *Docker) expectedImage(t Task) string {
	name := t.Work.Spec.Image
	request, _ := packageRequestOf(t, name)
	if request == nil {
		return name
	}
	return cmp.Or(d.packages.Latest(request.key(name)), name)
}

// usePackageImages makes the attempt's containers start from package images where possible.
func (d *Docker) usePackageImages(ctx context.Context, t Task, images map[string]imageInfo, hold *imagestore.Hold) {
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
	ctx context.Context, t Task, images map[string]imageInfo, hold *imagestore.Hold,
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
		installer := fmt.Sprintf("narwhal-%s-%s-%s", d.cfg.Node, label.RolePackages, strings.ToLower(rand.Text()[:16]))
		spec := installSpec{installer, step, request, base}
		id, err := d.packages.Ensure(ctx, imagestore.PackageRequest{
			Key: request.key(base.id), NameKey: request.key(name), Base: base.id, Container: spec.container,
			Build: func(ctx context.Context) (string, error) { return d.buildPackageImage(ctx, t, spec) },
		}, hold)
		if err != nil && ctx.Err() == nil {
			t.logf(d.cfg.LogLimit, "cannot cache the packages of step %s: %v; the step will install them", step.Name, err)
		}
		if id != "" {
			ids[name] = id
		}
	}
	return ids
}
