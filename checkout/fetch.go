package checkout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// fetchRequest is a caller's pending request for a commit.
type fetchRequest struct {
	commit fsm.Commit
	// A request to a shallow store has these instead of commit.
	shas  []string
	depth int

	done chan struct{} // closed after err is set
	err  error
}

func (req *fetchRequest) finish(err error) {
	req.err = err
	close(req.done)
}

func (req *fetchRequest) finished() bool {
	select {
	case <-req.done:
		return true
	default:
		return false
	}
}

// ensure returns once the commit is in the mirror, along with its tag if the server still has it.
func (m *mirror) ensure(ctx context.Context, c fsm.Commit) error {
	if ok, err := m.hasCommitAndTags(ctx, c); ok || err != nil {
		return err
	}
	return m.submit(ctx, &fetchRequest{commit: c, done: make(chan struct{})}, m.fetchBatch)
}

// submit queues a request and returns its result. The caller that acquires the write lock calls fetch on behalf of all
// waiting callers. fetch must finish every request, unless ctx is done first.
func (m *mirror) submit(ctx context.Context, req *fetchRequest, fetch func(context.Context, []*fetchRequest)) error {
	m.waitMu.Lock()
	m.waiting = append(m.waiting, req)
	m.waitMu.Unlock()
	select {
	case <-req.done:
		return req.err
	case <-ctx.Done():
		m.removeWaiter(req)
		return ctx.Err()
	case m.writeLock <- struct{}{}:
	}
	defer m.unlock()
	if req.finished() {
		return req.err
	}
	m.waitMu.Lock()
	batch := m.waiting
	m.waiting = nil
	m.waitMu.Unlock()
	fetch(ctx, batch)
	if err := ctx.Err(); err != nil {
		m.requeue(batch, req)
		return err
	}
	return req.err
}

func (m *mirror) removeWaiter(req *fetchRequest) {
	m.waitMu.Lock()
	defer m.waitMu.Unlock()
	for i, other := range m.waiting {
		if other == req {
			m.waiting = append(m.waiting[:i:i], m.waiting[i+1:]...)
			return
		}
	}
}

// requeue puts the unfinished requests of a canceled caller's batch back in the queue. One of their callers acquires
// the write lock next.
func (m *mirror) requeue(batch []*fetchRequest, except *fetchRequest) {
	m.waitMu.Lock()
	defer m.waitMu.Unlock()
	for _, req := range batch {
		if req != except && !req.finished() {
			m.waiting = append(m.waiting, req)
		}
	}
}

// fetchBatch finishes every request in the batch, unless ctx is done first.
func (m *mirror) fetchBatch(ctx context.Context, batch []*fetchRequest) {
	err := m.initialize()
	if err == nil {
		batch, err = m.finishPresent(ctx, batch, m.hasCommitAndTags)
	}
	if err == nil && len(batch) > 0 {
		if m.remote.url == "" {
			m.importAll(ctx, batch)
		} else {
			m.fetchAll(ctx, batch)
		}
		m.repackIfNeeded(ctx)
	}
	m.finishAll(ctx, batch, err)
}

// presenceCheck reports whether the mirror has everything that a request needs.
type presenceCheck func(context.Context, fsm.Commit) (bool, error)

// hasCommitAndTags requires the commit and also its tag, or the header of its bundle.
func (m *mirror) hasCommitAndTags(ctx context.Context, c fsm.Commit) (bool, error) {
	if ok, err := m.has(ctx, c.SHA); !ok || err != nil {
		return false, err
	}
	if c.Bundle != "" {
		return m.imports.get(c.Bundle) != nil, nil
	}
	return m.tagMatches(ctx, c)
}

// hasCommitOnly does not require the tag, which the server may have deleted or moved.
func (m *mirror) hasCommitOnly(ctx context.Context, c fsm.Commit) (bool, error) {
	return m.has(ctx, c.SHA)
}

// finishPresent finishes the requests that the mirror can already satisfy, and returns the others.
func (m *mirror) finishPresent(ctx context.Context, batch []*fetchRequest,
	present presenceCheck) (rest []*fetchRequest, err error) {
	for _, req := range batch {
		if req.finished() {
			continue
		}
		ok, err := present(ctx, req.commit)
		switch {
		case errors.Is(err, ErrInvalid):
			req.finish(err)
		case err != nil:
			return batch, err
		case ok:
			req.finish(nil)
		default:
			rest = append(rest, req)
		}
	}
	return rest, nil
}

// fetchAll first updates all branches and tags, which satisfies any number of requests for pushed commits. It then
// fetches the remaining commits, such as pull requests or commits of a rewritten branch, by SHA. If the server
// refuses that, it fetches them by ref.
func (m *mirror) fetchAll(ctx context.Context, batch []*fetchRequest) {
	var refsErr error
	if !m.copyFromPeers(ctx, batch) {
		m.cloning.Store(len(m.packs()) == 0)
		defer m.cloning.Store(false)
		refsErr = m.fetchRefs(ctx, m.git.timeout)
	}
	reached, present := refsErr == nil || isRefError(refsErr), m.hasCommitOnly
	if !reached {
		present = m.hasCommitAndTags
	}
	batch, err := m.finishPresent(ctx, batch, present)
	if err != nil || len(batch) == 0 {
		m.finishAll(ctx, batch, err)
		return
	}
	if !reached {
		m.finishAll(ctx, batch, fmt.Errorf("fetch %s: %w", m.Repo, refsErr))
		return
	}
	for len(batch) > 0 && ctx.Err() == nil {
		shaErr := m.fetch(ctx, nil, shaRefspecs(batch)...)
		if batch, err = m.finishPresent(ctx, batch, m.hasCommitOnly); err != nil || len(batch) == 0 {
			m.finishAll(ctx, batch, err)
			return
		}
		// One unavailable commit makes the server reject the whole fetch. Try that commit by its ref, which finishes
		// its request, and repeat for the others.
		if req := requestNamedIn(batch, shaErr); req != nil {
			m.fetchRef(ctx, req, shaErr)
		} else if len(batch) == 1 || errors.Is(shaErr, ErrTransport) || errors.Is(shaErr, ErrAuth) {
			m.fetchRef(ctx, batch[0], shaErr)
		} else {
			m.fetchEach(ctx, batch)
		}
		if batch, err = m.finishPresent(ctx, batch, m.hasCommitOnly); err != nil {
			m.finishAll(ctx, batch, err)
			return
		}
	}
}

// fetchEach fetches the commits one by one. It is used when the error does not identify the commit that failed.
func (m *mirror) fetchEach(ctx context.Context, batch []*fetchRequest) {
	for _, req := range batch {
		err := m.fetch(ctx, nil, shaRefspecs([]*fetchRequest{req})...)
		m.fetchRef(ctx, req, err)
	}
}

// isRefError reports whether a fetch reached the server and failed only for a particular ref or its objects. The
// commits of other refs can then still be fetched.
func isRefError(err error) bool {
	var gitErr *gitError
	return errors.As(err, &gitErr) && (errors.Is(gitErr.kind, ErrCorrupt) || strings.Contains(gitErr.stderr, "cannot lock ref") ||
		strings.Contains(gitErr.stderr, "unable to update local ref") || strings.Contains(gitErr.stderr, "-> refs/"))
}

func shaRefspecs(batch []*fetchRequest) (specs []string) {
	seen := map[string]bool{}
	for _, req := range batch {
		if sha := req.commit.SHA; !seen[sha] {
			seen[sha] = true
			specs = append(specs, "+"+sha+":refs/narwhal/"+sha)
		}
	}
	return specs
}

// requestNamedIn returns the request whose SHA appears in err, or nil.
func requestNamedIn(batch []*fetchRequest, err error) *fetchRequest {
	if err != nil {
		for _, req := range batch {
			if strings.Contains(err.Error(), req.commit.SHA) {
				return req
			}
		}
	}
	return nil
}

// fetchRef fetches one commit by its ref if it is still missing, and finishes the request. shaErr is the result of
// fetching it by SHA.
func (m *mirror) fetchRef(ctx context.Context, req *fetchRequest, shaErr error) {
	c := req.commit
	err := shaErr
	if err != nil && !errors.Is(err, ErrCorrupt) && c.Ref != "" && c.Branch() == "" && c.Tag() == "" {
		err = m.fetch(ctx, nil, "+"+c.Ref+":refs/narwhal/"+c.SHA)
	}
	if ctx.Err() != nil {
		return
	}
	ok, lookupErr := m.has(ctx, c.SHA)
	switch {
	case lookupErr != nil:
		req.finish(lookupErr)
	case ok:
		req.finish(nil)
	case err == nil || errors.Is(err, ErrNotFound):
		req.finish(commitNotFound(c))
	default:
		req.finish(fmt.Errorf("fetch %s of %s: %w", shortSHA(c.SHA), m.Repo, err))
	}
}

func commitNotFound(c fsm.Commit) error {
	err := fmt.Errorf("commit %s of %s: %w at %s", shortSHA(c.SHA), c.Repo, ErrNotFound, c.CloneURL)
	if c.PullRequest != 0 && c.Branch() == "" && c.Forge != "" { // a forge may copy a fork's commit after the webhook
		return fmt.Errorf("%w; %w", err, errNotYetPublished)
	}
	return fmt.Errorf("%w; push the commit, or build the current head if a force push removed it", err)
}

func (m *mirror) finishAll(ctx context.Context, batch []*fetchRequest, err error) {
	if ctx.Err() != nil {
		return
	}
	for _, req := range batch {
		if !req.finished() {
			req.finish(err)
		}
	}
}

// fetch runs git fetch once, and removes its leftover files if it fails. The caller holds the write lock.
func (m *mirror) fetch(ctx context.Context, options []string, refspecs ...string) error {
	return m.fetchWithOutput(ctx, nil, options, refspecs...)
}

// fetchWithOutput is fetch for a caller that reads git's warnings.
func (m *mirror) fetchWithOutput(ctx context.Context, stderr *truncatingBuffer, options []string, refspecs ...string) error {
	args := []string{"fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--no-auto-maintenance",
		"--no-recurse-submodules", "--no-show-forced-updates"}
	args = slices.Concat(args, options, []string{"--end-of-options", m.remote.url}, refspecs)
	err := m.receivePack(ctx, invocation{gitDir: m.dir, remote: &m.remote, stderr: stderr}, args...)
	if err != nil {
		m.log.Debug("git fetch failed", "repo", m.Repo, "error", err)
		return errors.Join(err, m.clearLeftovers())
	}
	return nil
}

// maxPacks is the number of packs that triggers a repack. Object lookups get slower with each pack.
const maxPacks = 50

// repackIfNeeded merges many small packs into a few, without dropping any object. It is only an optimization, so a
// failure is logged and otherwise ignored.
func (m *mirror) repackIfNeeded(ctx context.Context) {
	if len(m.packs()) < maxPacks || ctx.Err() != nil {
		return
	}
	m.packsMu.Lock()
	defer m.packsMu.Unlock()
	m.stopReader() // it would hold the old packs open
	inv := invocation{gitDir: m.dir}
	repack := []string{"repack", "-d", "-q", "--no-write-bitmap-index", "--geometric=2"}
	if !m.git.program.AtLeast(2, 32) { // no --geometric: write one pack with all objects
		repack = []string{"repack", "-d", "-q", "--no-write-bitmap-index", "-a", "--keep-unreachable"}
	}
	err := m.git.run(ctx, inv, repack...)
	if err == nil {
		err = m.git.run(ctx, inv, "pack-refs", "--all", "--prune")
	}
	if err != nil {
		m.log.Warn("cannot repack mirror", "repo", m.Repo, "error", errors.Join(err, m.clearLeftovers()))
	}
}
