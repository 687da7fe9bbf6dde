package checkout

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// pushFrom bundles a developer's checkout as `narwhal push` does.
func pushFrom(t *testing.T, bundles fakeBundles, dir, rev string) fsm.Commit {
	t.Helper()
	created, err := bundle.Create(t.Context(), dir, rev, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return fsm.Commit{Repo: "acme/api", SHA: created.SHA, Ref: created.Ref, Bundle: bundles.put(t, read(t, created.Path))}
}

func cloneOf(t *testing.T, o *origin, options ...string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "clone")
	args := append([]string{"-c", "protocol.file.allow=always", "clone", "--quiet"}, options...)
	gitIn(t, o.dir, nil, append(args, "file://"+o.dir, dir)...)
	return dir
}

func TestEachPushHasItsOwnTags(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	last := o.chain("refs/heads/main", 3)
	o.git("tag", "-a", "-m", "release", "v1", last+"~2")
	o.git("tag", "elsewhere", o.commit("refs/heads/other", files{"b": "1"}))
	dev, bundles := cloneOf(t, o), fakeBundles{}
	s := open(t, func(c *Config) { c.Bundles = bundles })
	first := pushFrom(t, bundles, dev, "")
	describesFirst := stepGit(t, dev, "describe")
	stepGit(t, dev, "tag", "-a", "-m", "release", "v2")
	second := pushFrom(t, bundles, dev, "")
	for _, test := range []struct {
		commit         fsm.Commit
		depth          int
		describe, tags string
	}{{first, 0, describesFirst, "v1"}, {second, 0, "v2", "v1\nv2"}, {second, 1, "v2", "v2"}, {first, 0, describesFirst, "v1"}} {
		dir := newWorkspace(t, s, test.commit, pipeline.Clone{Depth: test.depth})
		if describe, tags := stepGit(t, dir, "describe"), stepGit(t, dir, "tag"); describe != test.describe || tags != test.tags {
			t.Errorf("git describe prints %q with the tags %q, want %q with %q", describe, tags, test.describe, test.tags)
		}
	}

	first.Bundle = strings.Repeat("ab", 32)
	if _, warning := checkoutForBuild(t, s, first, 1, defaultClone); warning == nil {
		t.Error("the bundle is missing, but there is no warning about the tags")
	}
}

func TestPushFromAShallowClone(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	o.chain("refs/heads/main", 5)
	o.chain("refs/heads/other", 9)
	dev, bundles := cloneOf(t, o, "--depth=2", "--no-single-branch"), fakeBundles{}
	s := open(t, func(c *Config) { c.Bundles = bundles })
	shallow, full := pushFrom(t, bundles, dev, ""), pushFrom(t, bundles, cloneOf(t, o), "")
	write(t, dev+"/new", "uncommitted", 0o644)
	dirty := pushFrom(t, bundles, dev, "")
	for i, test := range []struct {
		commit fsm.Commit
		depth  int
		want   string
	}{{shallow, 0, "2"}, {shallow, 1, "1"}, {shallow, 4, "2"}, {dirty, 0, "3"}, {full, 0, "5"}, {shallow, 0, "2"}} {
		dir := newWorkspace(t, s, test.commit, pipeline.Clone{Depth: test.depth})
		if got := stepGit(t, dir, "rev-list", "--count", "HEAD"); got != test.want {
			t.Errorf("push %d has %s commits, want %s", i, got, test.want)
		}
	}
}

func TestPushWithSubmodules(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	inner := originAt(t, root, "inner.git", "sha1")
	innerSHA := inner.chain("refs/heads/main", 3)
	inner.git("tag", "-a", "-m", "release", "v3", innerSHA)
	lib := originAt(t, root, "lib.git", "sha1")
	libSHA := lib.commit("refs/heads/main", files{".gitmodules": gitmodules("nested", "../inner.git"), "nested": "=> " + innerSHA})
	o := originAt(t, root, "api.git", "sha1")
	tree := files{".gitmodules": gitmodules("vendor/my lib", "../lib.git"), "vendor/my lib": "=> " + libSHA}
	withoutConfig := o.commit("refs/heads/main", tree)
	tree[".narwhal.yml"] = "clone: {submodules: true}\n"
	o.commit("refs/heads/main", tree, withoutConfig)
	dev, bundles := cloneOf(t, o, "--recurse-submodules", "--shallow-submodules"), fakeBundles{}
	s := open(t, func(c *Config) { c.Bundles, c.Protocols = bundles, nil })
	const nested = "/vendor/my lib/nested"
	write(t, dev+nested+"/n", "uncommitted", 0o644)

	dir := newWorkspace(t, s, pushFrom(t, bundles, dev, "HEAD"), withSubmodules)
	if text, version := read(t, dir+nested+"/n"), stepGit(t, dir+nested, "describe"); text != "0002" || version != "v3" {
		t.Errorf("the committed submodule has %q at %s", text, version)
	}
	if status := stepGit(t, dir, "status", "--porcelain"); status != "" ||
		stepGit(t, dir, "rev-parse", "--is-shallow-repository") != "false" {
		t.Errorf("the superproject is shallow or has the status %q", status)
	}
	dir = newWorkspace(t, s, pushFrom(t, bundles, dev, ""), withSubmodules)
	if text, commits := read(t, dir+nested+"/n"), stepGit(t, dir+nested, "rev-list", "--count",
		"HEAD"); text != "uncommitted" || commits != "2" {
		t.Errorf("the changed submodule has %q and %s commits", text, commits)
	}

	for name, c := range map[string]fsm.Commit{
		"not requested by the pipeline file": pushFrom(t, bundles, dev, withoutConfig),
		"not checked out":                    pushFrom(t, bundles, cloneOf(t, o), ""),
	} {
		ensure(t, s, c)
		if err := s.Checkout(t.Context(), c, withSubmodules, t.TempDir()); !errors.Is(err, ErrNotFound) || !isPermanent(err) {
			t.Errorf("%s: want a permanent ErrNotFound, got %v", name, err)
		}
	}
}
