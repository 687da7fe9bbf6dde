package checkout

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// maxRefsAge is how long the fetched refs count as current for a build. It matters for jobs that start late,
	// such as after an approval.
	maxRefsAge = 5 * time.Minute
	// refreshTimeout bounds a fetch that only updates refs: the job can run without it.
	refreshTimeout = 30 * time.Second
)

// freshness records which builds the mirror's refs are current for. Build IDs only increase, so a
// fetch that starts after a request for build N is newer than all builds up to N. No clocks of
// different machines are compared.
type freshness struct {
	mu        sync.Mutex
	requested fsm.BuildID // the highest build ID requested so far
	last      fetchStart  // of the last fetch
	fetchedAt time.Time
	err       error // result of the last fetch
}

// fetchStart describes the start of a fetch.
type fetchStart struct {
	covered fsm.BuildID // the value of freshness.requested
	at      time.Time
}

// request records that the build exists and returns the highest build ID so far.
func (f *freshness) request(build fsm.BuildID) fsm.BuildID {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requested = max(f.requested, build)
	return f.requested
}

// start returns the value to record for a fetch that starts now.
func (f *freshness) start() fetchStart { return fetchStart{f.request(0), time.Now()} }

func (f *freshness) record(start fetchStart, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last, f.fetchedAt, f.err = start, time.Now(), err
}

// covers reports whether a recent fetch started after the build was created and after Scope.RefsAfter, and returns
// its error.
func (f *freshness) covers(ctx context.Context, build fsm.BuildID) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	isLater := build <= f.last.covered && !f.last.at.Before(scopeOf(ctx).RefsAfter)
	return isLater && time.Since(f.fetchedAt) < maxRefsAge, f.err
}

// EnsureFor is like Ensure, and also records that the given build exists. After the next fetch, Refresh does not
// fetch again for that build or an earlier one.
func (s *Mirrors) EnsureFor(ctx context.Context, c fsm.Commit, build fsm.BuildID) error {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return markPermanent(err)
	}
	m.fresh.request(build)
	m.shallow.fresh.request(build)
	return markPermanent(m.ensureInScope(ctx, c))
}

// Refresh updates the mirror's branches and tags, with one fetch for each build. The caller must call EnsureFor
// first. After an error the commit can still be checked out.
func (s *Mirrors) Refresh(ctx context.Context, c fsm.Commit, build fsm.BuildID) error {
	m, err := s.mirrorFor(ctx, c)
	switch {
	case err != nil:
		return err
	case m.workspaceStore(ctx, c, scopeOf(ctx).Depth) != m:
		return markPermanent(m.shallow.refreshListing(ctx, build))
	case c.Bundle == "":
		return markPermanent(m.refresh(ctx, build))
	case m.imports.get(c.Bundle) == nil:
		return errors.New("the pushed bundle, which has the tags, is not available; push again")
	}
	return nil
}

// refresh fetches branches and tags unless they are current for the build.
func (m *mirror) refresh(ctx context.Context, build fsm.BuildID) error {
	if ok, err := m.fresh.covers(ctx, build); ok {
		return err
	}
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	if ok, err := m.fresh.covers(ctx, build); ok {
		return err
	}
	err := m.fetchRefs(ctx, refreshTimeout)
	m.repackIfNeeded(ctx)
	return err
}

// fetchRefs makes the mirror's branches and tags equal to the remote's. The caller holds the write lock.
func (m *mirror) fetchRefs(ctx context.Context, timeout time.Duration) error {
	start := m.fresh.start()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var partial bool
	var err error
	if !m.tryDirectFetch(limited) {
		partial, err = m.fetchWithGit(limited)
	}
	if partial || err == nil {
		err = errors.Join(err, m.setPartial(partial))
	}
	m.invalidateRefs()
	if ctx.Err() == nil {
		m.fresh.record(start, err)
	}
	return err
}
