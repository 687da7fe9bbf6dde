package checkout

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// plainTrees generates trees from names whose sort order is easy to get wrong.
var plainTrees = rapid.Custom(func(t *rapid.T) files {
	name := rapid.SampledFrom([]string{"a", "b", "a.b", "a-b", "a0", "B", ".github", ".gitignore", "A_1", "x+y", "README.md"})
	content := rapid.SampledFrom([]string{"", "text\n", "#!/bin/sh\n", strings.Repeat("long\r\n", 5000), "\x00\xff"})
	all := files{}
	for range rapid.IntRange(4, 16).Draw(t, "files") {
		path := strings.Join(rapid.SliceOfN(name, 1, 3).Draw(t, "path"), "/")
		if !clashes(all, path) {
			all[path] = content.Draw(t, "content")
		}
	}
	return all
})

// clashes reports whether adding path would make one name both a file and a directory.
func clashes(all files, path string) bool {
	for p := range all {
		if strings.HasPrefix(p, path+"/") || strings.HasPrefix(path, p+"/") {
			return true
		}
	}
	return false
}

// TestPlainWorkspace compares a directly written workspace with what git would write.
func TestPlainWorkspace(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	s := open(t)
	for seed := range 12 {
		all := plainTrees.Example(seed)
		c := o.commitAt(o.commit("refs/heads/main", all), "refs/heads/main")
		dir := newWorkspace(t, s, c, defaultClone)
		if _, plain, err := mirrorOf(t, s, c).plainTree(t.Context(), c.SHA); !plain || err != nil {
			t.Fatalf("tree %v is not plain: %v", all, err)
		}
		// diff-files relies on the metadata in the index without refreshing it.
		if got := stepGit(t, dir, "diff-files") + stepGit(t, dir, "status", "--porcelain", "--ignored"); got != "" {
			t.Errorf("git status: %s", got)
		}
		if got, want := stepGit(t, dir, "ls-files", "--stage"), toStageFormat(stepGit(t, dir, "ls-tree", "-r", "HEAD")); got != want {
			t.Errorf("index:\n%s\nwant:\n%s", got, want)
		}
		for path, content := range all {
			if got := read(t, filepath.Join(dir, path)); got != content {
				t.Errorf("%s is %q, want %q", path, got, content)
			}
		}
	}
}

// toStageFormat converts the lines of ls-tree, "mode blob oid\tpath", to the format of ls-files --stage.
func toStageFormat(listing string) string {
	lines := strings.Split(listing, "\n")
	for i, line := range lines {
		meta, path, _ := strings.Cut(line, "\t")
		f := strings.Fields(meta)
		lines[i] = f[0] + " " + f[2] + " 0\t" + path
	}
	return strings.Join(lines, "\n")
}

func TestModesOfAPlainTree(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	run, text := writeRawObject(t, o.dir, "blob", "#!/bin/sh\n"), writeRawObject(t, o.dir, "blob", "text\n")
	sha := writeRawCommit(t, o.dir, treeEntry("100755", "run", run), treeEntry("100644", "text", text))
	o.git("update-ref", "refs/heads/main", sha)
	s := open(t)
	dir := newWorkspace(t, s, o.commitAt(sha, "refs/heads/main"), defaultClone)
	for name, want := range map[string]os.FileMode{"run": 0o755, "text": 0o644} {
		info, err := os.Lstat(filepath.Join(dir, name))
		if err != nil || info.Mode() != want {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	if got := stepGit(t, dir, "status", "--porcelain"); got != "" {
		t.Errorf("git status: %s", got)
	}
}

// These trees are not plain, so git must check them out.
func TestNotPlain(t *testing.T) {
	t.Parallel()
	many, big := files{}, strings.Repeat("x", maxPlainBytes+1)
	for i := range maxPlainFiles + 1 {
		many[fmt.Sprintf("d%d/f%d", i%7, i)] = "x"
	}
	for name, tree := range map[string]files{
		"attributes":           {".gitattributes": "*.txt text eol=crlf\n", "a.txt": "one\ntwo\n"},
		"attributes below":     {"d/.gitattributes": "*.txt text eol=crlf\n", "d/a.txt": "one\ntwo\n"},
		"attributes folded":    {".GitAttributes": "*.txt text eol=crlf\n", "d/a.txt": "one\n"},
		"symbolic link":        {"a": "1", "link": "-> a"},
		"space":                {"a b": "1"},
		"not ASCII":            {"ä": "1"},
		"backslash":            {`a\b`: "1"},
		"too many files":       many,
		"total size too large": {"a": big[:maxPlainBytes/2], "b": big[maxPlainBytes/2:]},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOrigin(t)
			s := open(t)
			c := o.commitAt(o.commit("refs/heads/main", tree), "refs/heads/main")
			ensure(t, s, c)
			if _, plain, err := mirrorOf(t, s, c).plainTree(t.Context(), c.SHA); plain || err != nil {
				t.Fatalf("plain: %v, %v", plain, err)
			}
			dir := newWorkspace(t, s, c, defaultClone)
			if got := stepGit(t, dir, "status", "--porcelain"); got != "" {
				t.Errorf("git status: %s", got)
			}
			if strings.HasPrefix(name, "attributes") && !strings.Contains(name, "folded") {
				want := "one\r\n"
				path := "a.txt"
				if name == "attributes below" {
					path = "d/a.txt"
				}
				if got := read(t, filepath.Join(dir, path)); !strings.HasPrefix(got, want) {
					t.Errorf("%s is %q, want it to begin with %q", path, got, want)
				}
			}
		})
	}
}

func TestIsPlain(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"a": true, ".github": true, ".gitignore": true, ".gitmodules": true, "a.b-c_d+e@f=g,h": true, "..a": true,
		"": false, ".": false, "..": false, "a.": false, ".git": false, ".GIT": false, ".gIt": false, ".git.": false, ".git ": false,
		"git~1": false, ".git::$INDEX_ALLOCATION": false, ".gitattributes": false, ".GitAttributes": false, "a/b": false,
		`a\b`: false, "a:b": false, "a b": false, "\u200c.git": false, ".g\u200cit": false, "a\nb": false, "-rf": true,
	} {
		if got := isPlain(name); got != want {
			t.Errorf("%q: plain %v", name, got)
		}
	}
}

// The context is canceled before anything is written.
func TestCanceledPlainCheckout(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	s := open(t)
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	ensure(t, s, c)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Checkout(ctx, c, defaultClone, t.TempDir()); err != context.Canceled { //nolint:errorlint // the error must not be wrapped
		t.Errorf("checkout: %v", err)
	}
}
