package checkout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/codepr/narwhal/checkout/internal/gitproto"
)

// A shallow store gets a commit from a peer, by a direct fetch, or by git fetch --depth, in that order.
//
// The direct fetch is the one that updates a clone: it has no depth, and offers the store's commits as common history.
// That works for a commit that builds on those, as most do. The server assumes that the store also has their history,
// so it may omit an object that is needed. git index-pack then rejects the pack, because it checks every link.

const (
	// recentFile lists the commits that were last fetched into a shallow store, newest first. A fetch omits their objects.
	recentFile = "narwhal-recent"
	maxRecent  = 64
	// maxRecentTrees is how many of those a fetch with a depth offers. The sender reads the whole tree of each.
	maxRecentTrees = 4
	// maxShallowPack limits a direct fetch, in bytes. A larger pack may consist of history that no caller needs.
	maxShallowPack = 4 << 20
)

// ensureDepth fetches commits into the shallow store m, each with depth commits of history.
func (m *mirror) ensureDepth(ctx context.Context, depth int, shas ...string) error {
	if missing, err := m.lackingDepth(ctx, depth, shas); len(missing) == 0 || err != nil {
		return err
	}
	return m.submit(ctx, &fetchRequest{shas: shas, depth: depth, done: make(chan struct{})}, m.fetchShallowBatch)
}

// fetchShallowBatch is fetchBatch for a shallow store. Requests with the same depth share a fetch.
func (m *mirror) fetchShallowBatch(ctx context.Context, batch []*fetchRequest) {
	if err := m.initialize(); err != nil {
		m.finishAll(ctx, batch, err)
		return
	}
	byDepth := map[int][]*fetchRequest{}
	for _, req := range batch {
		byDepth[req.depth] = append(byDepth[req.depth], req)
	}
	for _, depth := range slices.Sorted(maps.Keys(byDepth)) {
		group := byDepth[depth]
		var shas []string
		for _, req := range group {
			shas = append(shas, req.shas...)
		}
		err := m.fetchShallow(ctx, depth, slices.Compact(slices.Sorted(slices.Values(shas))))
		if len(group) == 1 || !cloneMayHelp(ctx, err) {
			m.finishAll(ctx, group, err)
			continue
		}
		for i, req := range group { // one unavailable commit makes the server reject the whole fetch
			m.finishAll(ctx, group[i:i+1], m.fetchShallow(ctx, depth, req.shas))
		}
	}
}

// fetchShallow is ensureDepth for a caller that holds the write lock.
func (m *mirror) fetchShallow(ctx context.Context, depth int, shas []string) error {
	missing, err := m.lackingDepth(ctx, depth, shas)
	if len(missing) == 0 || err != nil {
		return err
	}
	if m.copyShallow(ctx, depth, missing) {
		missing, err = m.lackingDepth(ctx, depth, missing)
	}
	if len(missing) > 0 && err == nil {
		err = m.fetchFromRemote(ctx, depth, missing)
	}
	if err != nil {
		return fmt.Errorf("fetch %s: %w", m.Repo, err)
	}
	return m.addRecent(shas)
}

// fetchFromRemote fetches commits into the shallow store m. It lists the refs meanwhile, because the builds will need
// them. If several builds are waiting, it lists them first, so that one direct fetch also gets the commits of the
// builds that are still queued.
func (m *mirror) fetchFromRemote(ctx context.Context, depth int, shas []string) error {
	var lister sync.WaitGroup
	defer lister.Wait()
	if build := m.fresh.request(0); build != 0 {
		lister.Go(func() { _ = m.refreshListing(ctx, build) }) // Refresh returns the error
	}
	if len(m.packs()) > 0 && m.mayFetchDirect(m.directFetchFailed) {
		wants := shas
		if m.busy || len(shas) > 1 {
			lister.Wait()
			wants = slices.Concat(shas, m.listing.followedHeads())
		}
		if err := m.extendShallow(ctx, wants); err != nil {
			m.listing.unfollowAll() // a branch that no build asks for may have caused the error
			m.abandonDirectFetch(ctx, errors.Join(err, m.clearLeftovers()), &m.directFetchFailed)
		}
	}
	missing, err := m.lackingDepth(ctx, depth, shas)
	if len(missing) == 0 || err != nil {
		return err
	}
	if err := m.fetchDepth(ctx, depth, missing, m.recent()); err != nil {
		return err
	}
	if missing, err = m.lackingDepth(ctx, depth, missing); len(missing) > 0 {
		return fmt.Errorf("the history of %s: %w", shortSHA(missing[0]), ErrNotFound)
	}
	return err
}

// extendShallow fetches commits directly, with all commits between them and those in the shallow store m.
func (m *mirror) extendShallow(ctx context.Context, shas []string) error {
	wants, err := m.missingObjects(ctx, shas)
	m.busy = len(wants) > 1
	if len(wants) == 0 || err != nil {
		return err
	}
	haves, err := m.presentObjects(ctx, m.allRecent())
	if err != nil {
		return err
	}
	if len(haves) == 0 || len(wants) > maxDirectTips {
		return errNeedsGit
	}
	server, err := m.git.httpRemote(ctx, &m.remote, m.Hash)
	if err != nil {
		return err
	}
	// Without Done, the server sends no pack unless each commit builds on the haves.
	response, err := server.Fetch(ctx, gitproto.FetchRequest{Wants: wants, Haves: haves})
	if err != nil {
		return err
	}
	if response.Pack == nil {
		return errNeedsGit
	}
	defer response.Pack.Close()
	if err := m.indexPack(ctx, io.LimitReader(response.Pack, maxShallowPack), nil); err != nil {
		return errors.Join(errNeedsGit, err)
	}
	m.repackIfNeeded(ctx)
	return m.addRecent(wants)
}

// lackingDepth returns the commits that are missing, or that have less history than depth.
func (m *mirror) lackingDepth(ctx context.Context, depth int, shas []string) (missing []string, err error) {
	for _, sha := range shas {
		complete, err := withCheckedPacks(ctx, m, func() (bool, error) { return commitGraph{}.load(ctx, m, sha, depth) })
		if err != nil {
			return nil, err
		}
		if !complete {
			missing = append(missing, sha)
		}
	}
	return missing, nil
}

// fetchDepth runs a shallow git fetch for object IDs. It omits the objects of the commits in haves. The caller holds
// the write lock.
func (m *mirror) fetchDepth(ctx context.Context, depth int, oids, haves []string) error {
	options, known := []string{"--depth=" + strconv.Itoa(depth)}, commitGraph{}
	for _, sha := range haves {
		if _, err := known.load(ctx, m, sha, depth); err != nil {
			return err
		}
		if known.has(sha) {
			options = append(options, "--negotiation-tip="+sha)
		}
	}
	// Git would add to this file with each fetch, and send all of it to the server.
	if err := writeShallowFile(m.dir, known.boundary()); err != nil {
		return err
	}
	m.repackIfNeeded(ctx)
	return m.fetch(ctx, options, oids...)
}

// recent returns the commits that a fetch with a depth offers as common.
func (m *mirror) recent() []string {
	all := m.allRecent()
	return all[:min(len(all), maxRecentTrees)]
}

func (m *mirror) allRecent() []string {
	data, _ := os.ReadFile(filepath.Join(m.dir, recentFile)) // without it, the next fetch is larger
	return slices.DeleteFunc(strings.Fields(string(data)), func(sha string) bool { return checkSHA(sha) != nil })
}

// addRecent updates recentFile. The caller holds the write lock.
func (m *mirror) addRecent(shas []string) error {
	older := slices.DeleteFunc(m.allRecent(), func(sha string) bool { return slices.Contains(shas, sha) })
	all := slices.Concat(shas, older)
	return replaceFile(filepath.Join(m.dir, recentFile), strings.Join(all[:min(len(all), maxRecent)], "\n")+"\n")
}
