package checkout

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// Prefetch starts to clone the commit's repository in the background, unless this node or one of the scope's peers has
// or is getting a clone. Call it before jobs that need the full history start on several nodes: they then wait for this
// clone and copy it, instead of each cloning from the remote. Close stops it.
func (s *Mirrors) Prefetch(ctx context.Context, c fsm.Commit) {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return
	}
	s.cloneInBackground(ctx, m, func(ctx context.Context) {
		// After an error, the jobs fetch again and report it.
		m.fetchBatch(ctx, []*fetchRequest{{commit: c, done: make(chan struct{})}})
	})
}

// cloneInBackground implements Prefetch. clone runs with the write lock, and continues after ctx is done.
func (s *Mirrors) cloneInBackground(ctx context.Context, m *mirror, clone func(context.Context)) {
	if m.remote.url == "" || m.cloned() {
		return
	}
	if slices.ContainsFunc(m.askPeers(ctx, peerQuery{}), func(o peerOffer) bool { return o.Cloned || o.Cloning }) {
		return
	}
	select {
	case m.writeLock <- struct{}{}:
	default: // a job is fetching
		return
	}
	m.cloning.Store(len(m.packs()) == 0)
	// Without peers, because a node that is cloning must not wait for another.
	ctx, cancel := context.WithCancel(WithScope(context.WithoutCancel(ctx), Scope{}))
	s.mu.Lock()
	m.stopPrefetch = cancel
	s.mu.Unlock()
	s.prefetches.Go(func() {
		defer cancel()
		defer m.unlock()
		defer m.cloning.Store(false)
		clone(ctx)
	})
}

func (s *Mirrors) stopPrefetches() {
	s.mu.Lock()
	for _, m := range s.mirrors {
		if m.stopPrefetch != nil {
			m.stopPrefetch()
		}
	}
	s.mu.Unlock()
	s.prefetches.Wait()
}
