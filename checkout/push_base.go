package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
)

// A repository's first push can omit the history that its remote has. A node packs that history from its mirror, and
// the result is stored like an uploaded bundle. The build therefore does not depend on the remote, or on the mirror.

const (
	// A base records as many tags and ancestors as an uploaded bundle.
	maxBaseTags      = 8_000
	maxBaseAncestors = 1024
)

// BundleBase creates a complete bundle of the first of the commits that a branch or tag of the remote contains. It does
// nothing if there is none. Other commits in the mirror, such as those of forks, never enter the bundle. The remote must
// accept the context's credentials. c needs only Repo and CloneURL. store saves the bundle and returns its digest.
func (s *Mirrors) BundleBase(ctx context.Context, c fsm.Commit, commits []string,
	store func(io.Reader) (digest string, err error)) error {
	if err := checkSHAs(commits); err != nil || len(commits) == 0 {
		return err
	}
	c.SHA = commits[0] // it selects the hash function
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return err
	}
	if err := s.updateMirror(ctx, m, c); err != nil {
		return fmt.Errorf("update the mirror of %s: %w", c.Repo, err)
	}
	if c.SHA, err = m.firstPublished(ctx, commits); c.SHA == "" || err != nil {
		return err
	}
	pushes, err := s.mirrorFor(ctx, fsm.Commit{Repo: c.Repo, SHA: c.SHA, Bundle: strings.Repeat("0", 64)})
	if err != nil {
		return err
	}
	if err := pushes.lock(ctx); err != nil {
		return err
	}
	defer pushes.unlock()
	if err := pushes.initialize(); err != nil {
		return err
	}
	return errors.Join(pushes.addBase(ctx, m, c.SHA, store), pushes.clearLeftovers())
}

// updateMirror makes the mirror's branches and tags equal to the remote's. A clone continues after ctx is done.
func (s *Mirrors) updateMirror(ctx context.Context, m *mirror, c fsm.Commit) error {
	if !m.cloned() {
		heads, err := s.Heads(ctx, c.CloneURL)
		if err != nil || len(heads) == 0 || len(heads[0].SHA) != len(c.SHA) {
			return err
		}
		c.SHA = heads[0].SHA
		s.cloneInBackground(ctx, m, func(ctx context.Context) { _ = m.cloneIfEmpty(ctx, c) }) // Clone returns the error
		if err := s.Clone(ctx, c); err != nil {
			return err
		}
	}
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	return m.fetchRefs(ctx, refreshTimeout)
}

// firstPublished returns the first of the commits that one of the mirror's branches or tags contains, or "".
func (m *mirror) firstPublished(ctx context.Context, commits []string) (string, error) {
	present, err := m.lookUp(ctx, commits)
	if err != nil {
		return "", err
	}
	var found []string
	for _, sha := range commits {
		if !present[sha] {
			continue
		}
		if ok, _ := m.has(ctx, sha); ok { // rev-list would ignore another kind of object
			found = append(found, sha)
		}
	}
	if len(found) == 0 {
		return "", nil
	}
	unpublished, err := m.outputFields(ctx, slices.Concat([]string{"rev-list"}, found,
		[]string{"--not", "--branches", "--tags", "--"})...)
	i := slices.IndexFunc(found, func(sha string) bool { return !slices.Contains(unpublished, sha) })
	if i < 0 || err != nil {
		return "", err
	}
	return found[i], nil
}

// outputFields runs git in the mirror, and splits its output at white space.
func (m *mirror) outputFields(ctx context.Context, args ...string) ([]string, error) {
	var out bytes.Buffer
	if err := m.git.run(ctx, invocation{gitDir: m.dir, stdout: &out}, args...); err != nil {
		return nil, localError(err)
	}
	return strings.Fields(out.String()), nil
}

// addBase bundles a commit of source with its history and tags. It keeps the pack in m, the mirror of the repository's
// pushes, so that this node need not import the bundle. The caller holds the write lock, and calls clearLeftovers.
func (m *mirror) addBase(ctx context.Context, source *mirror, sha string, store func(io.Reader) (string, error)) error {
	header, wants, err := source.describeBase(ctx, sha)
	if err != nil {
		return err
	}
	objects := filepath.Join(m.dir, receivingDir)
	path, err := source.packInto(ctx, objects, wants)
	if err != nil {
		return err
	}
	pack, err := os.Open(path)
	if err != nil {
		return err
	}
	defer pack.Close()
	digest, err := store(io.MultiReader(strings.NewReader(header), pack))
	if err != nil {
		return err
	}
	if err := m.installPacks(filepath.Dir(path)); err != nil {
		return err
	}
	return errors.Join(m.pinCommit(sha), m.markImported(digest))
}

// describeBase returns the header of a commit's bundle, and the objects from which its pack starts.
func (m *mirror) describeBase(ctx context.Context, sha string) (header string, wants []string, err error) {
	ancestors, err := m.outputFields(ctx, "rev-list", "--first-parent", "--max-count="+strconv.Itoa(maxBaseAncestors+1),
		sha, "--")
	if err != nil {
		return "", nil, err
	}
	listed, err := m.outputFields(ctx, "for-each-ref", "--sort=-creatordate", "--count="+strconv.Itoa(maxBaseTags),
		"--format=%(objectname):%(refname)", "--merged="+sha, "refs/tags/")
	if err != nil {
		return "", nil, err
	}
	tags, wants := map[string]string{}, []string{sha}
	for _, line := range listed {
		if oid, name, _ := strings.Cut(line, ":"); checkSHA(oid) == nil && checkRef(name) == nil {
			tags[name], wants = oid, append(wants, oid)
		}
	}
	return bundle.BaseHeader(ancestors, tags), wants, nil
}

// packInto creates an object directory with one pack, which has the wanted objects and all that they reach. It returns
// the pack's path.
func (m *mirror) packInto(ctx context.Context, objects string, wants []string) (string, error) {
	for _, name := range []string{"info", "pack"} {
		if err := os.MkdirAll(filepath.Join(objects, name), 0o755); err != nil {
			return "", err
		}
	}
	if err := os.WriteFile(filepath.Join(objects, "info", "alternates"), []byte(m.objects()+"\n"), 0o644); err != nil {
		return "", err
	}
	var name bytes.Buffer
	inv := invocation{
		gitDir: m.dir, env: []string{"GIT_OBJECT_DIRECTORY=" + objects},
		stdin: strings.NewReader(strings.Join(wants, "\n") + "\n"), stdout: &name,
	}
	prefix := filepath.Join(objects, "pack", "pack")
	if err := m.git.run(ctx, inv, "pack-objects", "--revs", "--delta-base-offset", "--quiet", prefix); err != nil {
		return "", localError(err)
	}
	return prefix + "-" + strings.TrimSpace(name.String()) + ".pack", nil
}
