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
type want struct {
	commit fsm.Commit
	done   chan struct{} // closed once err says how it ended
	err    error
}

func (w *want) end(err error) {
	w.err = err
	close(w.done)
}

func (w *want) ended() bool {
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
	if ok, err := m.holds(ctx, c); ok || err != nil {
		return err
	}
	w := &want{commit: c, done: make(chan struct{})}
	m.waitMu.Lock()
	m.waiting = append(m.waiting, w)
	m.waitMu.Unlock()
	select {
	case <-w.done:
		return w.err
	case <-ctx.Done():
		m.leave(w)
		return ctx.Err()
	case m.slot <- struct{}{}:
	}
	defer func() { <-m.slot }()
	if w.ended() {
		return w.err
	}
	m.waitMu.Lock()
	batch := m.waiting
	m.waiting = nil
	m.waitMu.Unlock()
	m.bring(ctx, batch)
	if err := ctx.Err(); err != nil {
		m.handOn(batch, w)
		return err
	}
	return w.err
}

func (m *mirror) leave(w *want) {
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
func (m *mirror) handOn(batch []*want, except *want) {
	m.waitMu.Lock()
	defer m.waitMu.Unlock()
	for _, w := range batch {
		if w != except && !w.ended() {
			m.waiting = append(m.waiting, w)
		}
	}
}

// bring ends every want of the batch, unless ctx ends before.
func (m *mirror) bring(ctx context.Context, batch []*want) {
	err := m.make()
	if err == nil {
		batch, err = m.missing(ctx, batch, m.holds)
	}
	if err == nil && len(batch) > 0 {
		if m.remote.url == "" {
			m.importAll(ctx, batch)
		} else {
			m.fetchAll(ctx, batch)
		}
		m.tidy(ctx)
	}
	if ctx.Err() != nil {
		return
	}
	for _, w := range batch {
		if !w.ended() {
			w.end(err)
		}
	}
}

// there reports whether all of a commit that is wanted is in the mirror.
type there func(context.Context, fsm.Commit) (bool, error)

// holds also requires the commit's tag, or the header of its bundle.
func (m *mirror) holds(ctx context.Context, c fsm.Commit) (bool, error) {
	if ok, err := m.has(ctx, c.SHA); !ok || err != nil {
		return false, err
	}
	if c.Bundle != "" {
		return m.imports.get(c.Bundle) != nil, nil
	}
	return m.tagged(ctx, c)
}

// bare does without the tag: the server has it no more, or has moved it.
func (m *mirror) bare(ctx context.Context, c fsm.Commit) (bool, error) { return m.has(ctx, c.SHA) }

// missing ends the wants whose commit is there, and gives the others.
func (m *mirror) missing(ctx context.Context, batch []*want, enough there) (rest []*want, err error) {
	for _, w := range batch {
		if w.ended() {
			continue
		}
		ok, err := enough(ctx, w.commit)
		switch {
		case errors.Is(err, ErrInvalid):
			w.end(err)
		case err != nil:
			return batch, err
		case ok:
			w.end(nil)
		default:
			rest = append(rest, w)
		}
	}
	return rest, nil
}

// fetchAll fetches branches and tags, which brings what was pushed, however
// many wait for it. What is still missing (pull requests, branches that moved
// on) is asked for by SHA, and from servers that refuse that by ref.
func (m *mirror) fetchAll(ctx context.Context, batch []*want) {
	first := m.fetchRefs(ctx, m.git.timeout)
	reached, enough := first == nil || isOfSomeRef(first), m.bare
	if !reached {
		enough = m.holds
	}
	batch, err := m.missing(ctx, batch, enough)
	if err != nil || len(batch) == 0 {
		m.endAll(ctx, batch, err)
		return
	}
	if !reached {
		m.endAll(ctx, batch, fmt.Errorf("fetch %s: %w", m.Repo, first))
		return
	}
	for len(batch) > 0 && ctx.Err() == nil {
		bySHA := m.fetch(ctx, wantedSHAs(batch)...)
		if batch, err = m.missing(ctx, batch, m.bare); err != nil || len(batch) == 0 {
			m.endAll(ctx, batch, err)
			return
		}
		// One commit that the server does not have or give makes it refuse all:
		// that one is tried by its ref and ends here, the others go on.
		if w := named(batch, bySHA); w != nil {
			m.fetchRef(ctx, w, bySHA)
		} else if len(batch) == 1 || errors.Is(bySHA, ErrTransport) || errors.Is(bySHA, ErrAuth) {
			m.fetchRef(ctx, batch[0], bySHA)
		} else {
			m.fetchEach(ctx, batch)
		}
		if batch, err = m.missing(ctx, batch, m.bare); err != nil {
			m.endAll(ctx, batch, err)
			return
		}
	}
}

// fetchEach is for when there is no telling whose commit it was that failed.
func (m *mirror) fetchEach(ctx context.Context, batch []*want) {
	for _, w := range batch {
		err := m.fetch(ctx, wantedSHAs([]*want{w})...)
		m.fetchRef(ctx, w, err)
	}
}

// isOfSomeRef tells a fetch that failed for some ref, or for the objects behind
// it, from one that reached nothing: other refs' commits can still be had.
func isOfSomeRef(err error) bool {
	var f *failure
	return errors.As(err, &f) && (errors.Is(f.kind, ErrCorrupt) || strings.Contains(f.said, "cannot lock ref") ||
		strings.Contains(f.said, "unable to update local ref") || strings.Contains(f.said, "-> refs/"))
}

func wantedSHAs(batch []*want) (specs []string) {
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
func named(batch []*want, err error) *want {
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
func (m *mirror) fetchRef(ctx context.Context, w *want, before error) {
	c := w.commit
	err := before
	if err != nil && !errors.Is(err, ErrCorrupt) && c.Ref != "" && c.Branch() == "" && c.Tag() == "" {
		err = m.fetch(ctx, "+"+c.Ref+":refs/narwhal/"+c.SHA)
	}
	if ctx.Err() != nil {
		return
	}
	ok, lookup := m.has(ctx, c.SHA)
	switch {
	case lookup != nil:
		w.end(lookup)
	case ok:
		w.end(nil)
	case err == nil || errors.Is(err, ErrNotFound):
		w.end(commitNotFound(c))
	default:
		w.end(fmt.Errorf("fetch %s of %s: %w", short(c.SHA), m.Repo, err))
	}
}

func commitNotFound(c fsm.Commit) error {
	err := fmt.Errorf("commit %s of %s: %w at %s", short(c.SHA), c.Repo, ErrNotFound, c.CloneURL)
	if c.Fork && c.Forge != "" { // a forge may copy the commit from the fork after it sends the webhook
		return fmt.Errorf("%w; %w", err, errNotYetPublished)
	}
	return fmt.Errorf("%w; push the commit, or build the current head if a force push removed it", err)
}

func (m *mirror) endAll(ctx context.Context, batch []*want, err error) {
	if ctx.Err() != nil {
		return
	}
	for _, w := range batch {
		if !w.ended() {
			w.end(err)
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
	err := m.git.run(ctx, call{gitDir: m.dir, remote: &m.remote}, args...)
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
func (m *mirror) tidy(ctx context.Context) {
	entries, err := os.ReadDir(filepath.Join(m.dir, "objects", "pack"))
	if err != nil || len(entries) < 2*maxPacks || ctx.Err() != nil {
		return
	}
	m.stopReader() // it would hold the old packs open
	c := call{gitDir: m.dir}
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
