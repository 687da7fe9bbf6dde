// Package release gives tests the source tree and the binary of each release of narwhal.
//
// Both are created once per host from the checkout's git history and cached in $NARWHAL_CACHE. A cached tree or
// binary is complete: it is renamed into place after it has been written.
package release

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Commit is the full hash of a commit in narwhal's history.
type Commit string

const (
	// First is the first release, with state version 5.
	First Commit = "9c40280164ec725b7fbee56b83d06cd0551ecce2"

	// Second is the second release, with state version 10.
	Second Commit = "b1312b20bc15f8bffb6d8b69aa588a50b509e137"

	// Third is the third release, with state version 11.
	Third Commit = "211aa2351efa2ee6d23531f24d756671d760985c"
)

// All lists the releases, oldest first. Compatibility is checked against each for ever: add a later release, and
// never change or remove one.
var All = []Commit{First, Second, Third}

// Name is the abbreviated hash by which the manual refers to a release.
func (c Commit) Name() string {
	if c == First {
		return string(c[:7])
	}
	return string(c[:8])
}

// StateVersion is the highest state version that the release supports.
func (c Commit) StateVersion() uint { return map[Commit]uint{First: 5, Second: 10, Third: 11}[c] }

// Version is the version that the commit's binary reports.
func (c Commit) Version() string { return "commit-" + string(c[:7]) }

// Tree returns the directory with the commit's files. The caller must not modify it.
func (c Commit) Tree(ctx context.Context) (string, error) {
	return c.cached("tree", func(tmp string) error {
		root, err := run(ctx, "", "git", "rev-parse", "--show-toplevel")
		if err != nil {
			return err
		}
		archive := tmp + ".tar"
		defer os.Remove(archive)
		if _, err := run(ctx, root, "git", "archive", "-o", archive, string(c)); err != nil {
			return fmt.Errorf(`%w; if this is a shallow clone, run "git fetch --unshallow"`, err)
		}
		if err := os.Mkdir(tmp, 0o755); err != nil {
			return err
		}
		_, err = run(ctx, tmp, "tar", "-xf", archive)
		return err
	})
}

// Binary returns the path of the commit's statically linked narwhal.
func (c Commit) Binary(ctx context.Context) (string, error) {
	tree, err := c.Tree(ctx)
	if err != nil {
		return "", err
	}
	return c.cached("narwhal", func(tmp string) error {
		_, err := run(ctx, tree, "go", "build", "-buildvcs=false", "-tags", "disable_grpc_modules",
			"-ldflags", "-X main.version="+c.Version(), "-o", tmp, "./cmd/narwhal")
		return err
	})
}

// cached returns the path of a cache entry. If the entry is missing, create writes it to a
// temporary path first. A file lock makes concurrent test processes wait for one another. All commits share it, because
// they share most dependencies, which concurrent builds would each compile.
func (c Commit) cached(name string, create func(tmp string) error) (string, error) {
	dir, err := c.cacheDir()
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}

	lock, err := os.Create(filepath.Join(filepath.Dir(dir), name+".lock"))
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}

	tmp := path + ".tmp"
	if err := os.RemoveAll(tmp); err != nil {
		return "", err
	}
	if err := create(tmp); err != nil {
		return "", fmt.Errorf("create %s of %s: %w", name, c.Version(), err)
	}
	return path, os.Rename(tmp, path)
}

func (c Commit) cacheDir() (string, error) {
	cache := os.Getenv("NARWHAL_CACHE")
	if cache == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return "", err
		}
		cache = filepath.Join(user, "narwhal")
	}
	dir := filepath.Join(cache, "commits", string(c))
	return dir, os.MkdirAll(dir, 0o755)
}

// run runs a command in dir and returns its output.
func run(ctx context.Context, dir, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(string(out)), nil
}
