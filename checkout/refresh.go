package checkout

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// maxRefsAge is how long one fetch serves the jobs of a build, which may wait for an approval.
	maxRefsAge = 5 * time.Minute
	// refreshTimeout bounds a fetch that only updates refs: the job can run without it.
	refreshTimeout = 30 * time.Second
)

// freshness records which builds the mirror's refs are current for. Build IDs only increase, so a
// fetch that starts after a request for build N is newer than all builds up to N. No clocks of
// different machines are compared.
type freshness struct {
	mu        sync.Mutex
	requested fsm.BuildID // the highest ID so far
	covered   fsm.BuildID // the value of requested when the last fetch started
	fetchedAt time.Time
	err       error // of the last fetch
}

// request notes a build and returns the highest ID so far.
func (f *freshness) request(build fsm.BuildID) fsm.BuildID {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requested = max(f.requested, build)
	return f.requested
}

func (f *freshness) record(covered fsm.BuildID, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.covered, f.fetchedAt, f.err = covered, time.Now(), err
}

// covers reports whether a recent fetch started after the build was created, and returns its error.
func (f *freshness) covers(build fsm.BuildID) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return build <= f.covered && time.Since(f.fetchedAt) < maxRefsAge, f.err
}

// EnsureCurrent is Ensure for a job of a build. It also updates the mirror's branches and tags,
// with one fetch for each build. If the mirror has the commit and only the update fails, the
// result is a warning for the job's log and not an error.
func (s *Mirrors) EnsureCurrent(ctx context.Context, c fsm.Commit, build fsm.BuildID) (warning string, err error) {
	m, err := s.of(c)
	if err != nil {
		return "", markPermanent(err)
	}
	m.fresh.request(build)
	if err := m.obtain(ctx, c); err != nil {
		return "", markPermanent(err)
	}
	if c.Bundle != "" {
		if m.imports.get(c.Bundle) == nil {
			return "the pushed bundle is not available, so the checkout has no tags; push again", nil
		}
		return "", nil
	}
	if err := m.refresh(ctx, build); err != nil && ctx.Err() == nil {
		return fmt.Sprintf("branches and tags may be out of date: %v", markPermanent(err)), nil
	}
	return "", ctx.Err()
}

// refresh fetches branches and tags unless they are current for the build.
func (m *mirror) refresh(ctx context.Context, build fsm.BuildID) error {
	if ok, err := m.fresh.covers(build); ok {
		return err
	}
	select {
	case m.slot <- struct{}{}:
		defer func() { <-m.slot }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if ok, err := m.fresh.covers(build); ok {
		return err
	}
	err := m.fetchRefs(ctx, refreshTimeout)
	m.tidy(ctx)
	return err
}

// fetchRefs makes the mirror's branches and tags equal to the remote's. The caller holds the slot.
func (m *mirror) fetchRefs(ctx context.Context, timeout time.Duration) error {
	covered := m.fresh.request(0)
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := m.fetch(limited, "--prune", "+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*")
	m.forgetRefs()
	if ctx.Err() == nil {
		m.fresh.record(covered, err)
	}
	return err
}
