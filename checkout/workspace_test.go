package checkout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// stepGit runs git in a workspace as a job's step would.
func stepGit(t testing.TB, dir string, args ...string) string {
	t.Helper()
	return gitIn(t, dir, nil, append([]string{"-c", "safe.directory=*"}, args...)...)
}

func sortedLines(text string) []string {
	lines := strings.Split(text, "\n")
	slices.Sort(lines)
	return lines
}

func TestWorkspaceIsAClone(t *testing.T) {
	t.Parallel()
	for _, hash := range []string{"sha1", "sha256"} {
		t.Run(hash, func(t *testing.T) {
			t.Parallel()
			o := originAt(t, t.TempDir(), "acme/api.git", hash)
			first := o.commit("refs/heads/main", files{"a": "1", "dir/b": "2", "link": "-> dir/b"})
			topic := o.commit("refs/heads/topic/x", files{"a": "topic"}, first)
			last := o.commit("refs/heads/main", files{"a": "3", "dir/b": "2", "link": "-> dir/b"}, first)
			o.commit("refs/pull/9/head", files{"a": "pull"})
			o.git("tag", "-a", "-m", "release", "v1.0", first)
			o.git("tag", "light", topic)
			s := open(t)
			dir := newWorkspace(t, s, o.commitAt(last, "refs/heads/main"), defaultClone)
			clone := filepath.Join(t.TempDir(), "clone")
			gitIn(t, o.dir, nil, "clone", "--quiet", "file://"+o.dir, clone)

			if got := stepGit(t, dir, "status", "--porcelain", "--ignored"); got != "" {
				t.Errorf("git status: %s", got)
			}
			stepGit(t, dir, "fsck", "--strict")
			for _, args := range [][]string{
				{"log", "--format=%H"}, {"describe", "--tags"}, {"ls-files", "--stage"}, {"remote", "-v"},
				{"config", "remote.origin.fetch"},
				{"rev-parse", "HEAD", "--is-shallow-repository"},
			} {
				if got, want := stepGit(t, dir, args...), stepGit(t, clone, args...); got != want {
					t.Errorf("git %v: got %q, a clone has %q", args, got, want)
				}
			}
			format := "--format=%(objectname) %(refname)"
			got := sortedLines(stepGit(t, dir, "for-each-ref", format, "refs/remotes/", "refs/tags/"))
			want := slices.DeleteFunc(sortedLines(stepGit(t, clone, "for-each-ref", format, "refs/remotes/", "refs/tags/")),
				func(s string) bool { return strings.HasSuffix(s, "origin/HEAD") })
			if !slices.Equal(got, want) {
				t.Errorf("refs: got %v, a clone has %v", got, want)
			}
			if got := stepGit(t, dir, "for-each-ref", "refs/heads/"); got != "" {
				t.Errorf("local branches: %s", got)
			}
			if target, err := os.Readlink(filepath.Join(dir, "link")); err != nil || target != "dir/b" || read(t, dir+"/a") != "3" {
				t.Errorf("link is %q (%v)", target, err)
			}

			// Ordinary git commands work in a step.
			stepGit(t, dir, "checkout", "--quiet", "-b", "release", "origin/topic/x")
			stepGit(t, dir, "-c", "protocol.file.allow=always", "fetch", "--quiet", "origin")
			if got := read(t, dir+"/a"); got != "topic" {
				t.Errorf("after a checkout a is %q", got)
			}
		})
	}
}

func TestWorkspaceOfAMovedBranch(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	old := o.commit("refs/heads/main", files{"a": "old"})
	other := o.commit("refs/heads/other", files{"a": "other"})
	s := open(t)
	ensure(t, s, o.commitAt(old, "refs/heads/main"))
	o.git("update-ref", "-d", "refs/heads/main")
	below := o.commit("refs/heads/main/below", files{"a": "new"}) // the old branch name is now a directory
	dir := newWorkspace(t, s, o.commitAt(below, "refs/heads/main/below"), defaultClone)
	if got := read(t, dir+"/a"); got != "new" {
		t.Errorf("a is %q", got)
	}
	dir = newWorkspace(t, s, o.commitAt(old, "refs/heads/main"), defaultClone)
	if got := read(t, dir+"/a"); got != "old" {
		t.Errorf("a is %q, want the commit's and not the branch's", got)
	}
	got := sortedLines(stepGit(t, dir, "for-each-ref", "--format=%(refname) %(objectname)"))
	want := []string{"refs/remotes/origin/main " + old, "refs/remotes/origin/other " + other}
	if !slices.Equal(got, want) {
		t.Errorf("refs are %v, want %v", got, want)
	}
}

// shallowClone clones the branch with git itself, for comparison.
func shallowClone(t *testing.T, o *origin, branch string, depth int) string {
	dir := filepath.Join(t.TempDir(), "clone")
	gitIn(t, o.dir, nil, "clone", "--quiet", fmt.Sprintf("--depth=%d", depth), "--branch="+branch, "file://"+o.dir, dir)
	return dir
}

// shallowCommits lists the commits in .git/shallow, except the root commit, which git may list although it has no
// parents.
func shallowCommits(t *testing.T, dir, root string) []string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, ".git/shallow"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return slices.DeleteFunc(slices.Sorted(slices.Values(strings.Fields(string(data)))), func(sha string) bool { return sha == root })
}

func TestDepth(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	last := o.chain("refs/heads/main", 6)
	// side branches off the second of the six commits and is merged back, so some commits are reachable at two
	// different depths.
	side := o.commit("refs/heads/side", files{"n": "s"}, last+"~4")
	side = o.commit("refs/heads/side", files{"n": "t"}, side)
	merge := o.commit("refs/heads/merged", files{"n": "m"}, last, side)
	top := o.commit("refs/heads/merged", files{"n": "u"}, merge, last+"~1")
	o.git("tag", "-a", "-m", "r", "v1", last)
	root := o.git("rev-parse", last+"~5")
	s := open(t)
	for _, c := range []struct {
		branch, sha string
		depths      []int
	}{{"main", last, []int{1, 6}}, {"merged", top, []int{2, 3}}} {
		for _, depth := range c.depths {
			dir := newWorkspace(t, s, o.commitAt(c.sha, "refs/heads/"+c.branch), pipeline.Clone{Depth: depth})
			clone := shallowClone(t, o, c.branch, depth)
			if got, want := sortedLines(stepGit(t, dir, "log", "--format=%H %P")), sortedLines(stepGit(t, clone,
				"log", "--format=%H %P")); !slices.Equal(got, want) {
				t.Errorf("%s, depth %d: history is\n%v, a clone has\n%v", c.branch, depth, got, want)
			}
			if c.branch == "main" && stepGit(t, dir, "rev-list", "--count", "HEAD") != fmt.Sprint(depth) {
				t.Errorf("depth %d: wrong number of commits", depth)
			}
			if got, want := shallowCommits(t, dir, root), shallowCommits(t, clone, root); !slices.Equal(got, want) {
				t.Errorf("%s, depth %d: shallow is %v, a clone has %v", c.branch, depth, got, want)
			}
			if (len(shallowCommits(t, dir, root)) > 0) != exists(filepath.Join(dir, ".git/shallow")) {
				t.Errorf("%s, depth %d: .git/shallow exists although no history is omitted", c.branch, depth)
			}
			refs := []string{"for-each-ref", "--format=%(refname)", "refs/remotes/origin/[a-z]*", "refs/tags/"}
			if got, want := stepGit(t, dir, refs...), stepGit(t, clone, refs...); got != want {
				t.Errorf("%s, depth %d: refs are %s, a clone has %s", c.branch, depth, got, want)
			}
		}
	}
	tagged := newWorkspace(t, s, o.commitAt(last, "refs/tags/v1"), pipeline.Clone{Depth: 1})
	if got := stepGit(t, tagged, "describe", "--exact-match"); got != "v1" {
		t.Errorf("git describe in a tag build = %q, want v1", got)
	}
}

func TestSkipAndLFS(t *testing.T) {
	o := newOrigin(t)
	sha := o.commit("refs/heads/main", files{"a": "1"})
	s := open(t)
	c := o.commitAt(sha, "refs/heads/main")
	dir := newWorkspace(t, s, c, pipeline.Clone{Skip: true, Depth: 1, Submodules: true})
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("clone.skip left %v (%v)", entries, err)
	}
	t.Setenv("PATH", t.TempDir())
	if err := s.Checkout(context.Background(), c, pipeline.Clone{LFS: true}, t.TempDir()); !errors.Is(err, ErrNoLFS) {
		t.Errorf("without git-lfs: want ErrNoLFS, got %v", err)
	}
}

func TestCheckoutErrors(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	sha := o.commit("refs/heads/main", files{"a": "1"})
	s := open(t)
	c := o.commitAt(sha, "refs/heads/main")
	ensure(t, s, c)
	for name, clone := range map[string]pipeline.Clone{"all": defaultClone, "depth": {Depth: 2}} {
		missing := o.commitAt(strings.Repeat("ab", 20), "refs/heads/main")
		if err := s.Checkout(context.Background(), missing, clone, t.TempDir()); err == nil || errors.Is(err, ErrTransport) {
			t.Errorf("%s: missing commit: got %v, want an error other than ErrTransport", name, err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if err := s.Checkout(ctx, c, clone, t.TempDir()); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: want canceled, got %v", name, err)
		}
	}
	if err := s.Checkout(context.Background(), c, defaultClone, filepath.Join(t.TempDir(), "no", "such", "\x00")); err == nil {
		t.Error("Checkout succeeded with an invalid directory name")
	}
}

// Attributes that need no external program still apply.
func TestAttributes(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	sha := o.commit("refs/heads/main", files{".gitattributes": "*.bat text eol=crlf\n*.bin filter=lfs\n",
		"x.bat": "a\nb\n", "y.bin": "version https://git-lfs\n"})
	dir := newWorkspace(t, open(t), o.commitAt(sha, "refs/heads/main"), defaultClone)
	if got := read(t, dir+"/x.bat"); got != "a\r\nb\r\n" {
		t.Errorf("x.bat is %q", got)
	}
	if got := read(t, dir+"/y.bin"); got != "version https://git-lfs\n" {
		t.Errorf("y.bin is %q, want the unmodified pointer", got)
	}
}
