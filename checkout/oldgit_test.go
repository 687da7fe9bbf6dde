package checkout

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/internal/lib/gitversion"
)

// useOldGit puts a git wrapper in PATH that reports the given version and lacks the features added after 2.30.
func useOldGit(t *testing.T, version string) {
	t.Helper()
	real, err := exec.LookPath("git")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write(t, filepath.Join(dir, "git"), `#!/bin/sh
for arg; do case $arg in
version) echo "git version `+version+`"; exit ;;
--batch-command | --geometric=* | --path-format=* | --write-tree) echo "unknown option $arg" >&2; exit 129 ;;
esac; done
unset GIT_CONFIG_COUNT GIT_CONFIG_SYSTEM
[ "$GIT_TERMINAL_PROMPT" = 0 ] && unset GIT_CONFIG_GLOBAL
exec '`+real+`' "$@"
`, 0o755)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestOldestGit(t *testing.T) {
	useOldGit(t, "2.30.0")
	env, canaries := hostileConfig(t)
	o := newOrigin(t)
	bundles := fakeBundles{}
	s := open(t, func(c *Config) { c.Env, c.Bundles = env, bundles })

	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1", "dir/b": "2"}), "refs/heads/main")
	if got := read(t, newWorkspace(t, s, c, defaultClone)+"/dir/b"); got != "2" {
		t.Errorf("dir/b is %q", got)
	}
	if got := read(t, newWorkspace(t, s, pushFrom(t, bundles, cloneOf(t, o), ""), defaultClone)+"/a"); got != "1" {
		t.Errorf("the pushed a is %q", got)
	}
	newWorkspace(t, s, o.commitAt(o.commit("refs/heads/main", hostileFiles), "refs/heads/main"), defaultClone)
	if ran, err := os.ReadDir(canaries); err != nil || len(ran) > 0 {
		t.Errorf("the user's configuration ran %v (%v)", ran, err)
	}
	unsafe := writeRawCommit(t, o.dir, treeEntry("100644", ".git", writeRawObject(t, o.dir, "blob", "x")))
	if err := s.Ensure(t.Context(), o.commitAt(unsafe, "refs/pull/1/head")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("want ErrCorrupt from fsck, got %v", err)
	}
}

func TestGitTooOld(t *testing.T) {
	useOldGit(t, "2.29.3")
	if _, err := Open(Config{Dir: t.TempDir()}, slog.New(slog.DiscardHandler)); !errors.Is(err, gitversion.ErrTooOld) {
		t.Errorf("Open: want ErrTooOld, got %v", err)
	}
	if _, err := bundle.Create(t.Context(), t.TempDir(), "", t.TempDir()); !errors.Is(err, gitversion.ErrTooOld) {
		t.Errorf("bundle.Create: want ErrTooOld, got %v", err)
	}
}
