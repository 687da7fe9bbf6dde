package checkout

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// An empty mirror is filled by git clone. Both it and git fetch check every object and link while they index the pack, but
// git fetch then walks the whole history again, and writes and syncs each ref as a file. That adds about a sixth.

// errNeedsFetch is returned if git fetch may succeed where a clone has failed, or if a clone's result is unusable.
var errNeedsFetch = errors.New("the remote has refs, loose objects or a history that only git fetch handles")

// Clone fills an empty mirror before a job needs it. c is any commit of the remote. Unlike Ensure, it leaves the mirror
// empty if it cannot get all branches and tags. Jobs with a depth then keep using the shallow store, and are not
// affected by a defect in the history.
func (s *Mirrors) Clone(ctx context.Context, c fsm.Commit) error {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return err
	}
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	return m.cloneIfEmpty(ctx, c)
}

// cloneIfEmpty is Clone for a caller that holds the write lock.
func (m *mirror) cloneIfEmpty(ctx context.Context, c fsm.Commit) error {
	if err := m.initialize(); err != nil || !m.isEmpty() {
		return err
	}
	m.copyFromPeers(ctx, []*fetchRequest{{commit: c}})
	if !m.isEmpty() {
		return nil
	}
	m.cloning.Store(true)
	defer m.cloning.Store(false)
	return errors.Join(m.clone(ctx), m.clearLeftovers())
}

// fetchWithGit makes the mirror's branches and tags equal to the remote's. It also reports whether a defect in the history
// has prevented that. The caller holds the write lock.
func (m *mirror) fetchWithGit(ctx context.Context) (partial bool, err error) {
	if m.isEmpty() {
		err := errors.Join(m.clone(ctx), m.clearLeftovers())
		if !errors.Is(err, errNeedsFetch) {
			return errors.Is(err, ErrCorrupt), err
		}
	}
	stderr := &truncatingBuffer{limit: 8 << 10}
	err = m.fetchWithOutput(ctx, stderr, []string{"--prune"}, "+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*")
	return errors.Is(err, ErrCorrupt) || strings.Contains(stderr.String(), shallowRefRejected), err
}

// isEmpty reports whether the mirror has neither packs nor refs.
func (m *mirror) isEmpty() bool {
	if len(m.packs()) > 0 {
		return false
	}
	refs, err := readRefs(m.dir)
	return len(refs) == 0 && err == nil
}

// clone clones the remote into a temporary repository, and moves its packs and refs into the mirror. The caller holds the
// write lock, and calls clearLeftovers.
func (m *mirror) clone(ctx context.Context) error {
	dir := filepath.Join(m.dir, receivingDir)
	inv := invocation{gitDir: m.dir, remote: &m.remote, env: []string{"GIT_DEFAULT_REF_FORMAT=files"}} // for readRefs
	err := m.git.run(ctx, inv, "clone", "--quiet", "--bare", "--no-local", "--", m.remote.url, dir)
	if gitErr, ok := errors.AsType[*gitError](err); ok && strings.Contains(gitErr.stderr, "refs/") {
		return errNeedsFetch // one bad ref fails a clone, but a fetch gets the others
	}
	if err != nil {
		return err
	}
	refs, err := readRefs(dir)
	if err != nil {
		return err
	}
	var listed []ref
	for _, name := range slices.Sorted(maps.Keys(refs)) {
		if len(refs[name]) != len(emptyTree[m.Hash]) {
			return errNeedsFetch
		}
		listed = append(listed, ref{name: name, oid: refs[name]})
	}
	objects := filepath.Join(dir, "objects")
	loose, err := hasLooseObjects(objects)
	if _, shallowErr := os.Stat(filepath.Join(dir, "shallow")); loose || err != nil || !errors.Is(shallowErr, fs.ErrNotExist) {
		return errNeedsFetch
	}
	if err := m.installPacks(filepath.Join(objects, "pack")); err != nil {
		return err
	}
	_, err = m.adoptRefs(ctx, listed, nil)
	return err
}
