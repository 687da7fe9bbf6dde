package checkout

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// fakeBundles maps digests to bundle files.
type fakeBundles map[string]string

func (b fakeBundles) Path(_ context.Context, digest string, _ []fsm.NodeID) (string, error) {
	path, ok := b[digest]
	if !ok {
		return "", errors.New("no such bundle")
	}
	return path, nil
}

func (b fakeBundles) put(t *testing.T, data string) (digest string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "bundle")
	write(t, path, data, 0o600)
	sum := sha256.Sum256([]byte(data))
	digest = hex.EncodeToString(sum[:])
	b[digest] = path
	return digest
}

// bundle creates a bundle from the given git rev-list arguments.
func (o *origin) bundle(revs ...string) string {
	o.t.Helper()
	path := filepath.Join(o.t.TempDir(), "bundle")
	o.git(append([]string{"bundle", "create", "--quiet", path}, revs...)...)
	return read(o.t, path)
}

func openWithBundle(t *testing.T, all files) (*Mirrors, fsm.Commit) {
	t.Helper()
	o := newOrigin(t)
	sha := o.commit("refs/heads/main", all)
	bundles := fakeBundles{}
	digest := bundles.put(t, o.bundle("refs/heads/main"))
	s := open(t, func(c *Config) { c.Bundles, c.Protocols = bundles, nil })
	return s, fsm.Commit{Repo: "../../etc/acme", SHA: sha, Ref: "refs/heads/main", Bundle: digest}
}

func TestPushedBundle(t *testing.T) {
	t.Parallel()
	s, c := openWithBundle(t, files{"a": "1", "b": "-> a"})
	dir := newWorkspace(t, s, c, defaultClone)
	if got := read(t, dir+"/a"); got != "1" {
		t.Errorf("a is %q", got)
	}
	if got := stepGit(t, dir, "status", "--porcelain", "--branch"); got != "## HEAD (no branch)" {
		t.Errorf("git status: %s", got)
	}
	m := mirrorOf(t, s, c)
	if filepath.Dir(m.dir) != s.cfg.Dir {
		t.Errorf("the repository name moved the mirror to %s", m.dir)
	}
	if got := gitIn(t, m.dir, nil, "--git-dir="+m.dir, "rev-parse", "refs/narwhal/"+c.SHA); got != c.SHA {
		t.Errorf("ref for the pushed commit = %q", got)
	}
	if got := s.Have(); len(got) != 1 || got[0] != c.Repo {
		t.Errorf("Have() = %v", got)
	}
}

// A write that fails on a full disk leaves the lock file of the commit's ref.
func TestImportSucceedsAfterAFailedWriteOfItsRef(t *testing.T) {
	t.Parallel()
	s, c := openWithBundle(t, files{"a": "1"})
	m := mirrorOf(t, s, c)
	if err := m.initialize(); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(m.dir, "refs", "narwhal", c.SHA+".lock"), "", 0o644)
	ensure(t, s, c)
	if !m.hasFullHistory(t.Context(), c.SHA) {
		t.Error("the commit has no ref")
	}
}

func TestBundleBuildsOnAnother(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	first := o.commit("refs/heads/main", files{"a": strings.Repeat("line\n", 1000)})
	second := o.commit("refs/heads/main", files{"a": strings.Repeat("line\n", 1000) + "more\n"}, first)
	bundles := fakeBundles{}
	s := open(t, func(c *Config) { c.Bundles = bundles })
	whole := fsm.Commit{Repo: "acme/api", SHA: first, Ref: "refs/heads/main"}
	o.git("update-ref", "refs/heads/first", first)
	whole.Bundle = bundles.put(t, o.bundle("refs/heads/first"))
	thin := whole
	thin.SHA, thin.Bundle = second, bundles.put(t, o.bundle("refs/heads/main", "^"+first))
	err := s.Ensure(context.Background(), thin)
	if !errors.Is(err, ErrNotFound) || !strings.Contains(err.Error(), shortSHA(first)) {
		t.Errorf("missing prerequisite: want ErrNotFound that names it, got %v", err)
	}
	ensure(t, s, whole)
	dir := newWorkspace(t, s, thin, defaultClone)
	if got := read(t, dir+"/a"); !strings.HasSuffix(got, "more\n") {
		t.Error("file a lacks the change from the second bundle")
	}
	if got := stepGit(t, dir, "log", "--format=%H"); got != second+"\n"+first {
		t.Errorf("history is %s", got)
	}
}

func TestInvalidBundlesAreRejected(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	sha := o.commit("refs/heads/main", files{"a": strings.Repeat("some text, ", 1000)})
	good := o.bundle("refs/heads/main")
	blob := writeRawObject(t, o.dir, "blob", "[submodule \"../../x\"]\n\tpath = x\n\turl = ../x\n")
	evil := writeRawCommit(t, o.dir, treeEntry("100644", ".gitmodules", blob))
	o.git("update-ref", "refs/heads/evil", evil)
	dotGit := writeRawCommit(t, o.dir, treeEntry("100755", ".git", blob))
	o.git("update-ref", "refs/heads/dotgit", dotGit)
	hole := writeRawCommit(t, o.dir, treeEntry("100644", "gone", strings.Repeat("ab", 20)))
	incomplete := "# v2 git bundle\n" + hole + " refs/heads/hole\n\n" +
		gitIn(t, o.dir, strings.NewReader(hole+"\n"+o.git("rev-parse", hole+"^{tree}")+"\n"), "pack-objects", "--quiet", "--stdout")
	other := originAt(t, t.TempDir(), "sha256.git", "sha256")
	other.commit("refs/heads/main", files{"a": "1"})
	flipped := []byte(good)
	flipped[len(flipped)-40] ^= 0x20

	bundles := fakeBundles{}
	s := open(t, func(c *Config) { c.Bundles = bundles })
	for name, c := range map[string]struct {
		data, sha string
		want      error
	}{
		"malicious .gitmodules": {o.bundle("refs/heads/evil"), evil, ErrCorrupt},
		"a tree with .git":      {o.bundle("refs/heads/dotgit"), dotGit, ErrCorrupt},
		"a flipped bit":         {string(flipped), sha, ErrCorrupt},
		"truncated":             {good[:len(good)/2+20], sha, ErrCorrupt},
		"not a bundle":          {"hello", sha, ErrCorrupt},
		"an empty file":         {"", sha, ErrCorrupt},
		"a missing object":      {incomplete, hole, ErrCorrupt},
		"another hash":          {other.bundle("refs/heads/main"), sha, ErrInvalid},
		"another commit":        {o.bundle("refs/heads/main"), strings.Repeat("ab", 20), ErrNotFound},
	} {
		commit := fsm.Commit{Repo: "acme/" + name, SHA: c.sha, Ref: "refs/heads/main", Bundle: bundles.put(t, c.data)}
		if err := s.Ensure(context.Background(), commit); !errors.Is(err, c.want) {
			t.Errorf("%s: want %v, got %v", name, c.want, err)
		}
		left, err := filepath.Glob(filepath.Join(mirrorOf(t, s, commit).dir, "objects/pack/tmp_*"))
		if err != nil || len(left) > 0 {
			t.Errorf("%s: leftover files %v (%v)", name, left, err)
		}
	}
	absent := fsm.Commit{Repo: "acme/api", SHA: sha, Bundle: strings.Repeat("ab", 32)}
	if err := s.Ensure(context.Background(), absent); err == nil || !strings.Contains(err.Error(), "no such bundle") {
		t.Errorf("unknown bundle: %v", err)
	}
	none := open(t)
	if err := none.Ensure(context.Background(), absent); !errors.Is(err, ErrForbidden) {
		t.Errorf("without a source of bundles: want ErrForbidden, got %v", err)
	}
}

// Old histories with harmless defects can also be pushed.
func TestToleratedDefectsInBundle(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	sha := malformedHistory(t, o)
	bundles := fakeBundles{}
	s := open(t, func(c *Config) { c.Bundles = bundles })
	c := fsm.Commit{Repo: "acme/api", SHA: sha, Bundle: bundles.put(t, o.bundle("refs/heads/main"))}
	ensure(t, s, c)
	if err := mirrorOf(t, s, c).pinCommit(sha); err != nil { // pinning is idempotent
		t.Error(err)
	}
	ref := filepath.Join(mirrorOf(t, s, c).dir, "refs/narwhal", sha)
	if data, err := os.ReadFile(ref); err != nil || !bytes.Equal(data, []byte(sha+"\n")) {
		t.Errorf("ref = %q (%v)", data, err)
	}
}
