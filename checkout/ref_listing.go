package checkout

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/fsm"
)

// maxRefListing limits a refListing, in bytes. It allows about a million refs, because the listing replaces the refs of
// a clone, which have no limit.
const maxRefListing = 128 << 20

// refListing holds the remote's branches and tags for a shallow store, which has no refs of its own.
type refListing struct {
	lock chan struct{} // a semaphore held while git lists the refs

	mu   sync.Mutex
	refs []ref
}

func (l *refListing) get() []ref {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refs
}

// target returns the commit that a ref points to, or "".
func (l *refListing) target(name string) string {
	refs := l.get()
	if i := slices.IndexFunc(refs, func(r ref) bool { return r.name == name }); i >= 0 {
		return refs[i].target
	}
	return ""
}

// hasBranchAt reports whether a branch points to sha.
func (l *refListing) hasBranchAt(sha string) bool {
	return slices.ContainsFunc(l.get(), func(r ref) bool { return r.oid == sha && strings.HasPrefix(r.name, "refs/heads/") })
}

// refreshListing lists the remote's refs for the shallow store m, unless they are current for the build.
func (m *mirror) refreshListing(ctx context.Context, build fsm.BuildID) error {
	return m.updateListing(ctx, func() (bool, error) { return m.fresh.covers(build) })
}

// relist lists the remote's refs for the shallow store m in any case. It succeeds only if the remote accepts the
// caller's credentials.
func (m *mirror) relist(ctx context.Context) error {
	return m.updateListing(ctx, func() (bool, error) { return false, nil })
}

func (m *mirror) updateListing(ctx context.Context, current func() (bool, error)) error {
	if ok, err := current(); ok {
		return err
	}
	select {
	case m.listing.lock <- struct{}{}:
		defer func() { <-m.listing.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if ok, err := current(); ok {
		return err
	}
	covered := m.fresh.request(0)
	text, err := m.git.listRemote(ctx, m.remote.url, maxRefListing, []string{"--heads", "--tags"})
	if err == nil {
		m.listing.mu.Lock()
		m.listing.refs = parseRefs(text)
		m.listing.mu.Unlock()
	}
	if ctx.Err() == nil {
		m.fresh.record(covered, err)
	}
	return err
}
