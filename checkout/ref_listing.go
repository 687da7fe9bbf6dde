package checkout

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// maxRefListing limits a refListing, in bytes. It allows about a million refs, because the listing replaces the refs of
// a clone, which have no limit.
const maxRefListing = 128 << 20

// refListing holds the remote's branches and tags for a shallow store, which has no refs of its own.
type refListing struct {
	lock         chan struct{} // a semaphore held while the refs are listed
	directFailed time.Time     // guarded by lock

	mu       sync.Mutex
	refs     []ref
	followed map[string]bool // the branches that this node has built, by ref
}

// follow records that this node builds the commit's branch, if it has one.
func (l *refListing) follow(c fsm.Commit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.followed == nil || len(l.followed) > maxRecent { // the store remembers no more commits to build on
		l.followed = map[string]bool{}
	}
	if c.Branch() != "" {
		l.followed[c.Ref] = true
	}
}

func (l *refListing) unfollowAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.followed = nil
}

// followedHeads returns the listed heads of the followed branches.
func (l *refListing) followedHeads() (shas []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.refs {
		if l.followed[r.name] {
			shas = append(shas, r.oid)
		}
	}
	return shas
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
	return m.updateListing(ctx, func() (bool, error) { return m.fresh.covers(ctx, build) })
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
	start := m.fresh.start()
	refs, err := m.listRefs(ctx)
	if err == nil {
		m.listing.mu.Lock()
		m.listing.refs = refs
		m.listing.mu.Unlock()
	}
	if ctx.Err() == nil {
		m.fresh.record(start, err)
	}
	return err
}

// listRefs returns the remote's branches and tags. The caller holds the listing's lock.
func (m *mirror) listRefs(ctx context.Context) ([]ref, error) {
	if earlier := m.listing.get(); len(earlier) > 0 && m.mayFetchDirect(m.listing.directFailed) {
		refs, err := m.listRefsDirect(ctx, earlier)
		if err == nil {
			return refs, nil
		}
		m.abandonDirectFetch(ctx, err, &m.listing.directFailed)
	}
	text, err := m.git.listRemote(ctx, m.remote.url, maxRefListing, []string{"--heads", "--tags"})
	return parseRefs(text), err
}

// listRefsDirect is listRefs without a process. A direct listing lacks the targets of tags, so they come from an
// earlier listing.
func (m *mirror) listRefsDirect(ctx context.Context, earlier []ref) ([]ref, error) {
	ctx, cancel := context.WithTimeout(ctx, listRefsTimeout)
	defer cancel()
	server, err := m.git.httpRemote(ctx, &m.remote, m.Hash)
	if err != nil {
		return nil, err
	}
	refs, err := listBranchesAndTags(ctx, server)
	if err != nil {
		return nil, err
	}
	targets := make(map[string]string, len(earlier))
	for _, r := range earlier {
		targets[r.oid] = r.target
	}
	for i, r := range refs {
		refs[i].target = targets[r.oid]
		if strings.HasPrefix(r.name, "refs/heads/") {
			refs[i].target = r.oid
		} else if refs[i].target == "" {
			return nil, errNeedsGit
		}
	}
	return refs, nil
}
