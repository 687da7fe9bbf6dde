package bundle_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/bundle"
)

// git runs git without user or system configuration.
func git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL=/dev/null", "LC_ALL=C")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("git %v: %v: %s", args, err, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

// checkoutAt creates a checkout with one commit that contains a, b, dir/c and .gitignore.
func checkoutAt(t *testing.T, dir string) string {
	t.Helper()
	git(t, ".", "init", "--quiet", "--template=", "--initial-branch=main", dir)
	git(t, dir, "config", "user.name", "Ann")
	git(t, dir, "config", "user.email", "ann@example.org")
	for path, text := range map[string]string{"a": "a", "b": "b", "dir/c": "c", ".gitignore": "*.log\n"} {
		write(t, dir, path, text)
	}
	git(t, dir, "add", "--all")
	git(t, dir, "commit", "--quiet", "--message", "first\n\nbody")
	return dir
}

func checkout(t *testing.T) string { return checkoutAt(t, filepath.Join(t.TempDir(), "api")) }

func write(t *testing.T, dir, path, text string) {
	t.Helper()
	full := filepath.Join(dir, path)
	if err := os.MkdirAll(filepath.Dir(full), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(full, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// snapshotDir returns the mode and content hash of every path under dir.
func snapshotDir(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		all[path] = info.Mode().String()
		if d.Type().IsRegular() {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			all[path] += fmt.Sprintf(" %x", sha256.Sum256(data))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// create creates a bundle and checks that the untouched directories were not modified.
func create(t *testing.T, dir, rev string, untouched ...string) bundle.Created {
	t.Helper()
	var before []map[string]string
	for _, u := range untouched {
		before = append(before, snapshotDir(t, u))
	}
	created, err := bundle.Create(context.Background(), dir, rev, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for i, u := range untouched {
		if after := snapshotDir(t, u); !maps.Equal(before[i], after) {
			for path := range after {
				if before[i][path] != after[path] {
					t.Errorf("Create changed %s", path)
				}
			}
			t.Errorf("Create changed %s", u)
		}
	}
	if info, err := os.Stat(created.Path); err != nil || info.Size() != created.Size || created.Size == 0 {
		t.Errorf("%s does not have the reported size of %d bytes (%v)", created.Path, created.Size, err)
	}
	return created
}

// unpack returns the files of the bundle's commit as sorted "path contents" strings.
func unpack(t *testing.T, created bundle.Created) (files []string) {
	t.Helper()
	f, err := os.Open(created.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	header, _, err := bundle.ReadHeader(f)
	if err != nil || len(header.Needs) > 0 || header.Refs["refs/heads/push"] != created.SHA {
		t.Errorf("header is %+v (%v), want the commit %s and no prerequisites", header, err, created.SHA)
	}
	dir := t.TempDir()
	git(t, dir, "init", "--quiet", "--bare", "--template=", "--object-format="+header.Hash)
	git(t, dir, "-c", "fetch.fsckObjects=true", "fetch", "--quiet", created.Path, "refs/heads/push:refs/heads/x")
	for line := range strings.SplitSeq(git(t, dir, "-c", "core.quotePath=false", "ls-tree", "-r", created.SHA), "\n") {
		if entry, path, found := strings.Cut(line, "\t"); found {
			files = append(files, path+" "+git(t, dir, "cat-file", "blob", strings.Fields(entry)[2]))
		}
	}
	return files
}

func checkFiles(t *testing.T, created bundle.Created, files ...string) {
	t.Helper()
	if got := unpack(t, created); !slices.Equal(got, files) {
		t.Errorf("the bundle has\n%q, want\n%q", got, files)
	}
}

var cleanFiles = []string{".gitignore *.log", "a a", "b b", "dir/c c"}

func TestCreateClean(t *testing.T) {
	t.Parallel()
	dir := checkout(t)
	git(t, dir, "remote", "add", "origin", "git@example.org:acme/api.git")
	write(t, dir, "x.log", "ignored")
	created := create(t, dir, "", dir)
	if created.SHA != git(t, dir, "rev-parse", "HEAD") || created.Dirty || created.Ref != "refs/heads/main" ||
		created.Message != "first" || created.Author != "Ann" || created.Repo != "acme/api" {
		t.Errorf("got %+v", created)
	}
	checkFiles(t, created, cleanFiles...)
}

func TestCreateRev(t *testing.T) {
	t.Parallel()
	dir := checkout(t)
	first := git(t, dir, "rev-parse", "HEAD")
	git(t, dir, "tag", "-a", "-m", "r", "v1")
	write(t, dir, "a", "second")
	git(t, dir, "commit", "--quiet", "--all", "--message", "second")
	write(t, dir, "a", "dirty")
	for _, rev := range []string{"HEAD~1", "v1", first[:10]} {
		created := create(t, dir, rev, dir)
		if created.SHA != first || created.Dirty || created.Message != "first" {
			t.Errorf("%s: got %+v", rev, created)
		}
		checkFiles(t, created, cleanFiles...)
	}
	for _, rev := range []string{"nothing", "HEAD:a", "--all", "--output=x", "-h"} {
		if created, err := bundle.Create(context.Background(), dir, rev, t.TempDir()); err == nil ||
			!strings.Contains(err.Error(), "is not a commit") {
			t.Errorf("%s: got %+v, %v", rev, created, err)
		}
	}
}

func TestCreateDirty(t *testing.T) {
	t.Parallel()
	dir := checkout(t)
	head := git(t, dir, "rev-parse", "HEAD")
	write(t, dir, "a", "staged")
	git(t, dir, "add", "a")
	write(t, dir, "a", "unstaged") // differs from the staged version
	if err := os.Remove(filepath.Join(dir, "b")); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "dir/deep/new", "new")
	write(t, dir, "dir/ümlaut x", "u")
	write(t, dir, "x.log", "ignored")
	write(t, dir, "gone", "staged, then deleted")
	git(t, dir, "add", "gone")
	if err := os.Remove(filepath.Join(dir, "gone")); err != nil {
		t.Fatal(err)
	}
	status := git(t, dir, "status", "--porcelain")
	created := create(t, filepath.Join(dir, "dir"), "", dir) // from a subdirectory, the whole checkout is bundled
	if !created.Dirty || created.SHA == head || created.Ref != "refs/heads/main" || created.Author != "Ann" ||
		created.Message != "uncommitted changes" {
		t.Errorf("got %+v", created)
	}
	checkFiles(t, created, ".gitignore *.log", "a unstaged", "dir/c c", "dir/deep/new new", "dir/ümlaut x u")
	if got := git(t, dir, "status", "--porcelain"); got != status {
		t.Errorf("status was\n%s\nand is\n%s", status, got)
	}
}

// A file is changed within the same clock tick as `git add`, and its size stays the same.
func TestCreateSeesARacyChange(t *testing.T) {
	t.Parallel()
	dir := checkout(t)
	git(t, dir, "config", "core.trustctime", "false")
	git(t, dir, "config", "core.checkStat", "minimal")
	tick := time.Unix(1700000000, 0)
	set := func(path string) {
		if err := os.Chtimes(filepath.Join(dir, path), tick, tick); err != nil {
			t.Fatal(err)
		}
	}
	set("a")
	git(t, dir, "update-index", "--refresh")
	write(t, dir, "a", "A")
	set("a")
	set(".git/index")
	created := create(t, dir, "", dir)
	if !created.Dirty {
		t.Error("the change was not detected")
	}
	checkFiles(t, created, ".gitignore *.log", "a A", "b b", "dir/c c")
}

func TestCreateUnborn(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "fresh")
	git(t, ".", "init", "--quiet", "--template=", "--initial-branch=trunk", dir)
	write(t, dir, "a", "a")
	created := create(t, dir, "", dir)
	if !created.Dirty || created.Ref != "refs/heads/trunk" || created.Repo != "fresh" {
		t.Errorf("got %+v", created)
	}
	checkFiles(t, created, "a a")
}

func TestCreateDetachedAndSHA256(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "api")
	git(t, ".", "init", "--quiet", "--template=", "--initial-branch=main", "--object-format=sha256", dir)
	checkoutAt(t, dir)
	git(t, dir, "checkout", "--quiet", "--detach")
	created := create(t, dir, "", dir)
	if created.Ref != bundle.Detached || len(created.SHA) != 64 || created.Dirty {
		t.Errorf("got %+v", created)
	}
	checkFiles(t, created, cleanFiles...)
}

func TestCreateWorktree(t *testing.T) {
	t.Parallel()
	dir := checkout(t)
	tree := filepath.Join(t.TempDir(), "tree")
	git(t, dir, "worktree", "add", "--quiet", "-b", "topic", tree)
	write(t, tree, "b", "topic")
	write(t, dir, "a", "not this one")
	created := create(t, tree, "", dir, tree)
	if !created.Dirty || created.Ref != "refs/heads/topic" {
		t.Errorf("got %+v", created)
	}
	checkFiles(t, created, ".gitignore *.log", "a a", "b topic", "dir/c c")
}

func TestCreateFromAPathWithColons(t *testing.T) {
	t.Parallel()
	dir := checkoutAt(t, filepath.Join(t.TempDir(), `a:b "c" \d`))
	write(t, dir, "a", "A")
	checkFiles(t, create(t, dir, "", dir), ".gitignore *.log", "a A", "b b", "dir/c c")
}

func TestCreateErrors(t *testing.T) {
	t.Parallel()
	dir := checkout(t)
	write(t, dir, "a", "2")
	git(t, dir, "commit", "--quiet", "--all", "--message", "second")
	git(t, dir, "config", "uploadpack.allowFilter", "true")
	partial := filepath.Join(t.TempDir(), "partial")
	git(t, ".", "clone", "--quiet", "--filter=blob:none", "file://"+dir, partial)
	if _, err := bundle.Create(t.Context(), partial, "", t.TempDir()); err == nil || !strings.Contains(err.Error(), "partial clone") {
		t.Errorf("a partial clone: %v", err)
	}
	if _, err := bundle.Create(context.Background(), t.TempDir(), "", t.TempDir()); err == nil ||
		!strings.Contains(err.Error(), "not a git checkout") {
		t.Errorf("no checkout: %v", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := bundle.Create(ctx, dir, "", t.TempDir()); err == nil {
		t.Error("Create succeeded with a canceled context")
	}
}

// In a git hook, the environment points to a repository that Create must not modify.
func TestCreateInAHook(t *testing.T) {
	dir, other := checkout(t), checkout(t)
	write(t, dir, "a", "A")
	t.Setenv("GIT_DIR", filepath.Join(other, ".git"))
	t.Setenv("GIT_WORK_TREE", other)
	t.Setenv("GIT_INDEX_FILE", filepath.Join(other, ".git/index"))
	t.Setenv("GIT_OBJECT_DIRECTORY", filepath.Join(other, ".git/objects"))
	before := snapshotDir(t, other)
	created, err := bundle.Create(context.Background(), dir, "", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if after := snapshotDir(t, other); !maps.Equal(before, after) {
		t.Error("Create wrote into the repository of the hook")
	}
	for _, name := range []string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY"} {
		if err := os.Unsetenv(name); err != nil { // t.Setenv restores it after the test
			t.Fatal(err)
		}
	}
	checkFiles(t, created, ".gitignore *.log", "a A", "b b", "dir/c c")
}

// The API and the Raft log accept only a short line of valid UTF-8.
func TestCreateShortensTheMessage(t *testing.T) {
	t.Parallel()
	dir := checkout(t)
	git(t, dir, "config", "i18n.commitEncoding", "ISO-8859-1")
	git(t, dir, "commit", "--quiet", "--allow-empty", "--message", "caf\xe9\t"+strings.Repeat("x", 500))
	if got, want := create(t, dir, "").Message, "café "+strings.Repeat("x", 191)+"…"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
