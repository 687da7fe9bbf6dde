package executor

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/executor/internal/imagestore"
	"github.com/codepr/narwhal/fsm"
)

// resolvedImages is the result of ensureImages for one attempt.
type resolvedImages struct {
	infos  map[string]imageInfo
	failed *fsm.Outcome
}

// ResolveImages makes the attempt's images available, as Start does, and returns their IDs by name. It records them in
// t, so that Start uses the same images even if a tag moves. The images are not evicted until the caller calls release,
// which it must do also after an error.
func (d *Docker) ResolveImages(ctx context.Context, t *Task) (ids map[string]string, release func(), err error) {
	ctx, cancel := d.health.whileUp(ctx)
	defer cancel()

	hold := d.store.Hold()
	infos, failed, err := d.awaitImages(ctx, *t, hold)
	if failed == nil && err != nil {
		return nil, hold.Release, err
	}
	t.images = &resolvedImages{infos, failed}
	if failed != nil {
		return nil, hold.Release, errors.New(failed.Message)
	}
	ids = make(map[string]string, len(infos))
	for name, info := range infos {
		if info.unavailable != nil {
			return nil, hold.Release, errors.New(info.unavailable.Message)
		}
		ids[name] = info.id
	}
	return ids, hold.Release, nil
}

// startImages returns the images that the attempt's containers start from, including its package images. It uses the
// result of ResolveImages if there is one. It also copies node from its image, if the job needs it.
func (d *Docker) startImages(
	ctx context.Context, t Task, hold *imagestore.Hold,
) (images map[string]imageInfo, failed *fsm.Outcome, err error) {
	if t.images != nil {
		images, failed = t.images.infos, t.images.failed
	} else {
		images, failed, err = d.awaitImages(ctx, t, hold)
	}
	if failed == nil && err == nil {
		d.usePackageImages(ctx, t, images, hold)
		failed, err = d.installNodeJS(ctx, t, images)
	}
	return images, failed, err
}
