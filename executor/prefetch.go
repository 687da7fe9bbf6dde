package executor

import (
	"context"
	"sync"

	"github.com/codepr/narwhal/executor/internal/imagestore"
	"github.com/codepr/narwhal/fsm"
)

// prefetch is the result of getting an attempt's images before Start.
type prefetch struct {
	done   chan struct{}        // closed when the remaining fields are set
	images map[string]imageInfo // nil if an image is unavailable or the engine failed
	failed *fsm.Outcome
}

// prefetches holds the prefetches of the attempts that have not started.
type prefetches struct {
	mu        sync.Mutex
	byAttempt map[fsm.AttemptRef]*prefetch
}

func (p *prefetches) add(ref fsm.AttemptRef) *prefetch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byAttempt == nil {
		p.byAttempt = make(map[fsm.AttemptRef]*prefetch)
	}
	p.byAttempt[ref] = &prefetch{done: make(chan struct{})}
	return p.byAttempt[ref]
}

// take removes and returns an attempt's prefetch. It returns nil if there is none.
func (p *prefetches) take(ref fsm.AttemptRef) *prefetch {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer delete(p.byAttempt, ref)
	return p.byAttempt[ref]
}

// Prefetch starts getting the attempt's images and installing its packages in the background, so that the caller can
// check out the commit meanwhile. Start waits for the result. Afterwards the images of later jobs are pulled.
//
// Calling Prefetch is optional. The attempt's directory must exist, and t must have its credentials. The caller
// must call stop before it closes the job log. A pull that has begun continues after that.
func (d *Docker) Prefetch(ctx context.Context, t Task) (stop func()) {
	if t.check() != nil {
		return func() {} // Start reports the error
	}
	t = d.withBuilder(ctx, t)
	ctx, cancel := context.WithCancel(ctx)
	p := d.prefetches.add(t.Ref)
	var running sync.WaitGroup
	running.Go(func() {
		hold := d.store.Hold()
		images, failed, err := d.ensureImages(ctx, t, nil, hold)
		if p.failed = failed; failed == nil && err == nil {
			p.images = images
		}
		if t.Work.Spec.Reuse == nil { // a job that reuses a result needs no packages
			d.findPackageImages(ctx, t, p.images, hold)
		}
		hold.Release()
		close(p.done)
		if p.images != nil {
			var later []imagestore.Request
			for _, name := range t.Work.Prefetch {
				later = append(later, d.imageRequest(t, name))
			}
			d.store.PullMissing(ctx, later)
		}
	})
	return func() {
		cancel()
		running.Wait()
		d.prefetches.take(t.Ref)
	}
}

// awaitImages is like ensureImages, but first waits for Prefetch. It looks up prefetched images again, because another
// job's pull may have moved a name since.
func (d *Docker) awaitImages(
	ctx context.Context, t Task, hold *imagestore.Hold,
) (map[string]imageInfo, *fsm.Outcome, error) {
	var prefetched map[string]imageInfo
	if p := d.prefetches.take(t.Ref); p != nil {
		select {
		case <-p.done:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
		if p.failed != nil {
			return nil, p.failed, nil
		}
		prefetched = p.images
	}
	return d.ensureImages(ctx, t, prefetched, hold)
}
