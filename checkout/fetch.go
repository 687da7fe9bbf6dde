package checkout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// want is a caller that waits for a commit.
type fetchRequest struct {
	commit fsm.Commit
	done   chan struct{} // closed once err says how it ended
	err    error
}

func (w *fetchRequest) finish(err error) {
	w.err = err
	close(w.done)
}

func (w *fetchRequest) finished() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// ensure returns once the commit is in the mirror, and its tag as far as the server has
// it. Whoever gets the slot fetches for all who wait; the others find their commit there
// afterwards.
func (m *mirror) ensure(ctx context.Context, c fsm.Commit) error {
	if ok, err := m.hasCommitAndTags(ctx, c); ok || err != nil {
		return err
	}
	w := &fetchRequest{commit: c, done: make(chan struct{})}
	m.waitMu.Lock()
	m.waiting = append(m.waiting, w)
	m.waitMu.Unlock()
	select {
	case <-w.done:
		return w.err
	case <-ctx.Done():
		m.removeWaiter(w)
		return ctx.Err()
	case m.writeLock <- struct{}{}:
	}
	defer func() { <-m.writeLock }()
	if w.finished() {
		return w.err
	}
	m.waitMu.Lock()
	batch := m.waiting
	m.waiting = nil
	m.waitMu.Unlock()
	m.fetchBatch(ctx, batch)
	if err := ctx.Err(); err != nil {
		m.requeue(batch, w)
		return err
	}
	return w.err
}

func (m *mirror) removeWaiter(w *fetchRequest) {
	m.waitMu.Lock()
	defer m.waitMu.Unlock()
	for i, other := range m.waiting {
		if other == w {
			m.waiting = append(m.waiting[:i:i], m.waiting[i+1:]...)
			return
		}
	}
}

// handOn gives what a canceled caller did not finish back to those who wait:
// one of them takes the slot next.
func (m *mirror) requeue(batch []*fetchRequest, except *fetchRequest) {
	m.waitMu.Lock()
	defer m.waitMu.Unlock()
	for _, w := range batch {
		if w != except && !w.finished() {
			m.waiting = append(m.waiting, w)
		}
	}
}

// bring ends every want of the batch, unless ctx ends before.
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
	if ctx.Err() != nil {
		return
	}
	for _, w := range batch {
		if !w.finished() {
			w.finish(err)
		}
	}
}

// there reports whether all of a commit that is wanted is in the mirror.
type presenceCheck func(context.Context, fsm.Commit) (bool, error)

// holds also requires the commit's tag, or the header of its bundle.
func (m *mirror) hasCommitAndTags(ctx context.Context, c fsm.Commit) (bool, error) {
	if ok, err := m.has(ctx, c.SHA); !ok || err != nil {
		return false, err
	}
	if c.Bundle != "" {
		return m.imports.get(c.Bundle) != nil, nil
	}
	return m.tagMatches(ctx, c)
}

// bare does without the tag: the server has it no more, or has moved it.
func (m *mirror) hasCommitOnly(ctx context.Context, c fsm.Commit) (bool, error) {
	return m.has(ctx, c.SHA)
}

// missing ends the wants whose commit is there, and gives the others.
func (m *mirror) finishPresent(ctx context.Context, batch []*fetchRequest, present presenceCheck) (rest []*fetchRequest, err error) {
	for _, w := range batch {
		if w.finished() {
			continue
		}
		ok, err := present(ctx, w.commit)
		switch {
		case errors.Is(err, ErrInvalid):
			w.finish(err)
		case err != nil:
			return batch, err
		case ok:
			w.finish(nil)
		default:
			rest = append(rest, w)
		}
	}
	return rest, nil
}

// fetchAll fetches branches and tags, which brings what was pushed, however
// many wait for it. What is still missing (pull requests, branches that moved
// on) is asked for by SHA, and from servers that refuse that by ref.
func (m *mirror) fetchAll(ctx context.Context, batch []*fetchRequest) {
	refsErr := m.fetchRefs(ctx, m.git.timeout)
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
		shaErr := m.fetch(ctx, shaRefspecs(batch)...)
		if batch, err = m.finishPresent(ctx, batch, m.hasCommitOnly); err != nil || len(batch) == 0 {
			m.finishAll(ctx, batch, err)
			return
		}
		// One commit that the server does not have or give makes it refuse all:
		// that one is tried by its ref and ends here, the others go on.
		if w := requestNamedIn(batch, shaErr); w != nil {
			m.fetchRef(ctx, w, shaErr)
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

// fetchEach is for when there is no telling whose commit it was that failed.
func (m *mirror) fetchEach(ctx context.Context, batch []*fetchRequest) {
	for _, w := range batch {
		err := m.fetch(ctx, shaRefspecs([]*fetchRequest{w})...)
		m.fetchRef(ctx, w, err)
	}
}

// isOfSomeRef tells a fetch that failed for some ref, or for the objects behind
// it, from one that reached nothing: other refs' commits can still be had.
func isRefError(err error) bool {
	var f *gitError
	return errors.As(err, &f) && (errors.Is(f.kind, ErrCorrupt) || strings.Contains(f.stderr, "cannot lock ref") ||
		strings.Contains(f.stderr, "unable to update local ref") || strings.Contains(f.stderr, "-> refs/"))
}

func shaRefspecs(batch []*fetchRequest) (specs []string) {
	seen := map[string]bool{}
	for _, w := range batch {
		if sha := w.commit.SHA; !seen[sha] {
			seen[sha] = true
			specs = append(specs, "+"+sha+":refs/narwhal/"+sha)
		}
	}
	return specs
}

// named finds the want whose SHA the failure speaks of, or nil.
func requestNamedIn(batch []*fetchRequest, err error) *fetchRequest {
	if err != nil {
		for _, w := range batch {
			if strings.Contains(err.Error(), w.commit.SHA) {
				return w
			}
		}
	}
	return nil
}

// fetchRef tries for one commit by its ref, where it is still missing, and ends
// its want. Before is how asking for it by SHA ended.
func (m *mirror) fetchRef(ctx context.Context, w *fetchRequest, shaErr error) {
	c := w.commit
	err := shaErr
	if err != nil && !errors.Is(err, ErrCorrupt) && c.Ref != "" && c.Branch() == "" && c.Tag() == "" {
		err = m.fetch(ctx, "+"+c.Ref+":refs/narwhal/"+c.SHA)
	}
	if ctx.Err() != nil {
		return
	}
	ok, lookupErr := m.has(ctx, c.SHA)
	switch {
	case lookupErr != nil:
		w.finish(lookupErr)
	case ok:
		w.finish(nil)
	case err == nil || errors.Is(err, ErrNotFound):
		w.finish(commitNotFound(c))
	default:
		w.finish(fmt.Errorf("fetch %s of %s: %w", shortSHA(c.SHA), m.Repo, err))
	}
}

func commitNotFound(c fsm.Commit) error {
	err := fmt.Errorf("commit %s of %s: %w at %s", shortSHA(c.SHA), c.Repo, ErrNotFound, c.CloneURL)
	if c.Fork && c.Forge != "" { // a forge may copy the commit from the fork after it sends the webhook
		return fmt.Errorf("%w; %w", err, errNotYetPublished)
	}
	return fmt.Errorf("%w; push the commit, or build the current head if a force push removed it", err)
}

func (m *mirror) finishAll(ctx context.Context, batch []*fetchRequest, err error) {
	if ctx.Err() != nil {
		return
	}
	for _, w := range batch {
		if !w.finished() {
			w.finish(err)
		}
	}
}

// fetch is one run of git fetch. Whatever it left when it was killed is
// cleared: the caller holds the slot.
func (m *mirror) fetch(ctx context.Context, rest ...string) error {
	args := []string{"fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--no-auto-maintenance",
		"--no-recurse-submodules", "--no-show-forced-updates"}
	if rest[0] == "--prune" {
		args, rest = append(args, "--prune"), rest[1:]
	}
	args = append(append(args, "--end-of-options", m.remote.url), rest...)
	err := m.git.run(ctx, invocation{gitDir: m.dir, remote: &m.remote}, args...)
	if err != nil {
		m.log.Debug("fetch ended badly", "repo", m.Repo, "error", err)
		return errors.Join(err, m.clearLeftovers())
	}
	return nil
}

// maxPacks is how many packs, and with them new refs, are borne: looking an
// object up tries each.
const maxPacks = 50

// tidy folds many small packs into few. Nothing is dropped. It is only about
// speed, so a failure is a line in the log.
func (m *mirror) repackIfNeeded(ctx context.Context) {
	entries, err := os.ReadDir(filepath.Join(m.dir, "objects", "pack"))
	if err != nil || len(entries) < 2*maxPacks || ctx.Err() != nil {
		return
	}
	m.stopReader() // it would hold the old packs open
	c := invocation{gitDir: m.dir}
	repack := []string{"repack", "-d", "-q", "--no-write-bitmap-index", "--geometric=2"}
	if !m.git.program.AtLeast(2, 32) { // no --geometric: write one pack with all objects
		repack = []string{"repack", "-d", "-q", "--no-write-bitmap-index", "-a", "--keep-unreachable"}
	}
	err = m.git.run(ctx, c, repack...)
	if err == nil {
		err = m.git.run(ctx, c, "pack-refs", "--all", "--prune")
	}
	if err != nil {
		m.log.Warn("tidy mirror", "repo", m.Repo, "error", errors.Join(err, m.clearLeftovers()))
	}
}
