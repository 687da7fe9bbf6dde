package checkout

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
)

// hostileConfig sets up every way in which user configuration can make git run a command. Each command creates its
// own canary file. It returns the environment that points git to that configuration.
func hostileConfig(t *testing.T) (env []string, canaries string) {
	t.Helper()
	home, canaries := t.TempDir(), t.TempDir()
	script := func(name string) string {
		path := filepath.Join(home, "bin", name)
		write(t, path, "#!/bin/sh\ntouch "+filepath.Join(canaries, name)+"\ncat\n", 0o755)
		return path
	}
	for _, hook := range []string{"post-checkout", "reference-transaction", "post-index-change", "post-update"} {
		for _, dir := range []string{"hooks", "template/hooks"} {
			write(t, filepath.Join(home, dir, hook),
				"#!/bin/sh\ntouch "+filepath.Join(canaries,
					filepath.Base(filepath.Dir(filepath.Join(home, dir)))+"-"+hook)+"\n", 0o755)
		}
	}
	write(t, filepath.Join(home, "attributes"), "* filter=evil\n", 0o644)
	config := "[filter \"evil\"]\n\tsmudge = " + script("smudge") + "\n\tclean = " + script("clean") +
		"\n[core]\n\tfsmonitor = " + script("fsmonitor") + "\n\thooksPath = " + home + "/hooks\n\tattributesFile = " + home + "/attributes" +
		"\n\taskPass = " + script("askpass") + "\n\tsshCommand = " + script("ssh") +
		"\n[init]\n\ttemplateDir = " + home + "/template\n[credential]\n\thelper = !" + script("helper") + "\n"
	write(t, filepath.Join(home, ".gitconfig"), config, 0o644)
	write(t, filepath.Join(home, "git", "config"), config, 0o644)
	return []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "XDG_CONFIG_HOME=" + home, "GIT_TEMPLATE_DIR=" + home + "/template",
		"GIT_ASKPASS=" + script("askpass-env"), "GIT_CONFIG_GLOBAL=" + home + "/.gitconfig", "GIT_CONFIG_SYSTEM=" + home + "/.gitconfig"}, canaries
}

// hostileFiles are files that git would obey if it mistook them for configuration.
var hostileFiles = files{
	".gitattributes": "* filter=evil diff=evil merge=evil\n",
	".gitconfig":     "[core]\n\tfsmonitor = touch canary\n",
	".lfsconfig":     "[lfs]\n\turl = https://evil.example/\n",
	// A bare repository.
	"config": "[core]\n\tfsmonitor = touch canary\n", "HEAD": "ref: refs/heads/main\n", "objects/x": "", "refs/x": "",
	"hooks/post-checkout": "#!/bin/sh\ntouch canary\n",
	"src/main.go":         "package main\n",
}

func TestCheckoutRunsNoCommands(t *testing.T) {
	t.Parallel()
	env, canaries := hostileConfig(t)
	root := t.TempDir()
	lib := originAt(t, root, "lib.git", "sha1")
	libSHA := lib.commit("refs/heads/main", hostileFiles)
	o := originAt(t, root, "api.git", "sha1")
	tree := files{".gitmodules": "[submodule \"lib\"]\n\tpath = lib\n\turl = ../lib.git\n", "lib": "=> " + libSHA}
	for path, text := range hostileFiles {
		tree[path] = text
	}
	sha := o.commit("refs/heads/main", tree)

	// Control: a plain git clone does trigger the canaries.
	control := filepath.Join(t.TempDir(), "clone")
	if _, err := tryGitWith(env, root, nil, "clone", "--quiet", o.dir, control); err != nil {
		t.Fatal(err)
	}
	triggered, err := os.ReadDir(canaries)
	if err != nil || len(triggered) < 2 {
		t.Fatalf("the control clone triggered only %v (%v), so the test proves nothing", triggered, err)
	}
	for _, e := range triggered {
		if err := os.Remove(filepath.Join(canaries, e.Name())); err != nil {
			t.Fatal(err)
		}
	}

	s := open(t, func(c *Config) { c.Env = env })
	dir := newWorkspace(t, s, o.commitAt(sha, "refs/heads/main"), pipeline.Clone{Submodules: true})
	if triggered, err := os.ReadDir(canaries); err != nil || len(triggered) > 0 {
		t.Errorf("triggered canaries: %v (%v)", triggered, err)
	}
	for path, text := range hostileFiles {
		for _, base := range []string{dir, filepath.Join(dir, "lib")} {
			if got := read(t, filepath.Join(base, path)); got != text {
				t.Errorf("%s/%s is %q, want %q", base, path, got, text)
			}
		}
	}
	for _, base := range []string{dir + "/.git", dir + "/.git/modules/lib", mirrorOf(t, s, o.commitAt(sha, "")).dir} {
		if exists(base + "/hooks") {
			t.Errorf("%s has hooks", base)
		}
	}
}

// A .lfsconfig cannot point git-lfs to another host, including through the ways in which git-lfs parses the file
// differently from git.
func TestLFSRejectsOtherHosts(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "git-lfs")
	o := newOrigin(t)
	s := open(t)
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the other host received %s %s", r.Method, r.URL)
	}))
	defer other.Close()
	url := other.URL + "/lfs"
	for name, tree := range map[string]files{
		"lfs.url":              {".lfsconfig": "[lfs]\n\turl = " + url + "\n"},
		"remote lfsurl":        {".lfsconfig": "[remote \"origin\"]\n\tlfsurl = " + url + "\n"},
		"included file":        {".lfsconfig": "[include]\n\tpath = x/c\n", "x/c": "[lfs]\n\turl = " + url + "\n"},
		"multi-line value":     {".lfsconfig": "[lfs]\n\tfetchinclude = \"a\\nlfs.url=" + url + "\"\n"},
		"symbolic link target": {".lfsconfig": "-> [lfs]url=" + url},
	} {
		c := o.commitAt(o.commit("refs/heads/main", tree), "refs/heads/main")
		ensure(t, s, c)
		if err := s.Checkout(t.Context(), c, pipeline.Clone{LFS: true}, t.TempDir()); !errors.Is(err, ErrForbidden) {
			t.Errorf("%s: want ErrForbidden, got %v", name, err)
		}
	}
	harmless := o.commitAt(o.commit("refs/heads/main", files{".lfsconfig": "[lfs]\n\tfetchexclude = docs\n", "a": "a"}), "refs/heads/main")
	newWorkspace(t, s, harmless, pipeline.Clone{LFS: true})
}

func TestDotGitInATree(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	base := o.commit("refs/heads/good", files{"a": "a"})
	s := open(t)
	ensure(t, s, o.commitAt(base, "refs/heads/good"))
	blob := writeRawObject(t, o.dir, "blob", "#!/bin/sh\ntouch canary\n")
	hooks := writeRawObject(t, o.dir, "tree", treeEntry("100755", "post-checkout", blob))
	git := writeRawObject(t, o.dir, "tree", treeEntry("40000", "hooks", hooks))
	bad := map[string]fsm.Commit{}
	for _, name := range []string{".git", ".GIT", "git~1", ".g\u200cit"} { // each is equivalent to .git on some file system
		bad[name] = o.commitAt(writeRawCommit(t, o.dir, treeEntry("40000", name, git)), "refs/pull/1/head")
		if err := s.Ensure(context.Background(), bad[name]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("tree with %q: want ErrCorrupt from the fetch, got %v", name, err)
		}
	}
	addAlternate(t, mirrorOf(t, s, o.commitAt(base, "")), o)
	for name, c := range bad { // even if it gets into the mirror, the checkout must fail
		dir := t.TempDir()
		err := s.Checkout(context.Background(), c, defaultClone, dir)
		if !errors.Is(err, ErrCorrupt) || exists(filepath.Join(dir, ".git/hooks")) {
			t.Errorf("tree with %q was checked out (%v)", name, err)
		}
	}
}

// addAlternate gives a mirror access to the origin's objects, bypassing the checks of a fetch.
func addAlternate(t *testing.T, m *mirror, o *origin) {
	t.Helper()
	write(t, filepath.Join(m.dir, "objects/info/alternates"), filepath.Join(o.dir, "objects")+"\n", 0o644)
}

func TestNoWritesThroughSymlinks(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	o := newOrigin(t)
	good := o.commit("refs/heads/main", files{"out": "-> " + outside, "up": "-> ../../../../../../etc", "in": "-> dir/f", "dir/f": "f"})
	s := open(t)
	dir := newWorkspace(t, s, o.commitAt(good, "refs/heads/main"), defaultClone)
	if target, err := os.Readlink(filepath.Join(dir, "out")); err != nil || target != outside {
		t.Errorf("harmless link points to %q (%v)", target, err)
	}

	// A tree in which one name is both a link and a directory.
	link := writeRawObject(t, o.dir, "blob", outside)
	file := writeRawObject(t, o.dir, "blob", "owned")
	sub := writeRawObject(t, o.dir, "tree", treeEntry("100644", "owned", file))
	sha := writeRawCommit(t, o.dir, treeEntry("120000", "a", link), treeEntry("40000", "a", sub))
	o.git("update-ref", "refs/heads/evil", sha)
	if err := s.Ensure(context.Background(), o.commitAt(sha, "refs/heads/evil")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("want ErrCorrupt, got %v", err)
	}
	addAlternate(t, mirrorOf(t, s, o.commitAt(sha, "")), o)
	// The checkout may succeed or fail, but must write nothing outside the workspace.
	err := s.Checkout(context.Background(), o.commitAt(sha, "refs/heads/evil"), defaultClone, t.TempDir())
	if left, readErr := os.ReadDir(outside); readErr != nil || len(left) > 0 {
		t.Errorf("the checkout (%v) wrote through a link: %v, %v", err, left, readErr)
	}
}

func TestMaliciousGitmodules(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	s := open(t)
	for name, text := range map[string]string{
		"path traversal in name": "[submodule \"../../x\"]\n\tpath = lib\n\turl = ../lib.git\n",
		"option as URL":          "[submodule \"x\"]\n\tpath = lib\n\turl = --upload-pack=touch\n",
		"option as path":         "[submodule \"x\"]\n\tpath = --x\n\turl = ../lib.git\n",
		"command":                "[submodule \"x\"]\n\tpath = lib\n\turl = ../lib.git\n\tupdate = !touch canary\n",
	} {
		sha := o.commit("refs/heads/main", files{".gitmodules": text})
		if err := s.Ensure(context.Background(), o.commitAt(sha, "refs/heads/main")); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: want ErrCorrupt, got %v", name, err)
		}
	}
	sha := o.commit("refs/heads/main", files{".gitmodules": "-> /etc/gitconfig"})
	if err := s.Ensure(context.Background(), o.commitAt(sha, "refs/heads/main")); !errors.Is(err, ErrCorrupt) {
		t.Errorf(".gitmodules as a link: want ErrCorrupt, got %v", err)
	}
}

func malformedHistory(t *testing.T, o *origin) (sha string) {
	t.Helper()
	blob := writeRawObject(t, o.dir, "blob", "a")
	tree := writeRawObject(t, o.dir, "tree", treeEntry("0100644", "a", blob))
	sha = writeRawObject(t, o.dir, "commit", "tree "+tree+"\nauthor A <a@b>1700000000 +0000\ncommitter A <a@b> 1700000000 +051800\n\nm\n")
	const ident = "A <a@b> 1700000000 +0000"
	for _, headers := range []string{
		"author A<a@b> 1 +0000\ncommitter <a@b> 1 +0000", "author A 1 +0000\ncommitter A> <a@b> 1 +0000",
		"author A <a<b> 1 +0000\ncommitter A <a@b> 01 +0000", "author A <a@b> x +0000\ncommitter A <a@b> 99999999999999999999 +0000",
		"committer " + ident, "author " + ident, "author " + ident + "\nauthor " + ident + "\ncommitter " + ident,
	} {
		sha = writeRawObject(t, o.dir, "commit", "tree "+tree+"\nparent "+sha+"\n"+headers+"\n\nm\x00\n")
	}
	sha = writeRawObject(t, o.dir, "commit", "tree "+tree+"\nparent "+sha+"\nauthor "+ident+"\ncommitter "+ident+"\n\nm\n")
	o.git("update-ref", "refs/tags/old", writeRawObject(t, o.dir, "tag", "object "+sha+"\ntype commit\ntag old name\n\nno tagger\n"))
	o.git("update-ref", "refs/heads/main", sha)
	return sha
}

// Old histories with harmless defects can still be built.
func TestToleratedDefects(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	sha := malformedHistory(t, o)
	dir := newWorkspace(t, open(t), o.commitAt(sha, "refs/heads/main"), defaultClone)
	if got := read(t, dir+"/a"); got != "a" {
		t.Errorf("a is %q", got)
	}
}

// Server output is shown on the build's page, so it is shortened and stripped of control characters.
func TestServerOutputIsSanitized(t *testing.T) {
	err := errors.New("exit status 128")
	got := firstLines("remote: \x1b[2Jgone\rx\nb\nc\nd\ne", err)
	if want := "remote: [2Jgonex; b; c; d"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := firstLines("", err); got != "exit status 128" {
		t.Errorf("got %q", got)
	}
	long := &truncatingBuffer{limit: 10}
	if n, err := long.Write([]byte(strings.Repeat("x", 100))); n != 100 || err != nil || len(long.String()) != 10 {
		t.Errorf("oversized write = %d, %v; kept %d bytes", n, err, len(long.String()))
	}
}
