package checkout

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
)

// smallBundle is the size in bytes of a bundle that certainly has no largeText.
const smallBundle = 4 << 10

// largeText returns text that compresses to about 32 KiB.
func largeText() string {
	var text strings.Builder
	for range 2000 {
		text.WriteString(rand.Text() + "\n")
	}
	return text.String()
}

// pusher bundles checkouts as `narwhal push` does. It offers each push the chain that ends with the previous one.
type pusher struct {
	t       *testing.T
	bundles fakeBundles
	chain   []bundle.Base
}

func newPusher(t *testing.T) *pusher { return &pusher{t: t, bundles: fakeBundles{}} }

func (p *pusher) push(dir string) (c fsm.Commit, size int64) {
	p.t.Helper()
	source, err := bundle.Prepare(p.t.Context(), dir, "", p.t.TempDir())
	if err != nil {
		p.t.Fatal(err)
	}
	created, bases, err := source.Write(p.t.Context(), [][]bundle.Base{p.chain})
	if err != nil {
		p.t.Fatal(err)
	}
	data := read(p.t, created.Path)
	header, _, err := bundle.ReadHeader(strings.NewReader(data))
	if err != nil {
		p.t.Fatal(err)
	}
	c = fsm.Commit{Repo: "acme/api", SHA: created.SHA, Ref: created.Ref, Bundle: p.bundles.put(p.t, data)}
	for _, digest := range bases {
		c.BundleBases = append(c.BundleBases, fsm.Blob{Digest: digest})
	}
	p.chain = append(p.chain[:len(bases)], header.Base(c.Bundle))
	return c, created.Size
}

func (p *pusher) newNode() *Mirrors {
	return open(p.t, func(c *Config) { c.Bundles, c.Protocols = p.bundles, nil })
}

// pushSmall pushes a checkout, expects a small bundle, and checks it out on a node that has no mirror.
func (p *pusher) pushSmall(dir string, clone pipeline.Clone) (workspace string) {
	p.t.Helper()
	c, size := p.push(dir)
	if size > smallBundle {
		p.t.Errorf("the bundle has %d bytes and %d bases", size, len(c.BundleBases))
	}
	workspace = newWorkspace(p.t, p.newNode(), c, clone)
	stepGit(p.t, workspace, "fsck", "--connectivity-only")
	return workspace
}

func commitFile(t *testing.T, dir, name, text string, options ...string) {
	t.Helper()
	write(t, filepath.Join(dir, name), text, 0o644)
	stepGit(t, dir, "add", "--all")
	stepGit(t, dir, append([]string{"commit", "--quiet", "--message", name}, options...)...)
}

// largeOrigin returns an origin with six commits. The last has largeText in the file "large".
func largeOrigin(t *testing.T, hash string) *origin {
	t.Helper()
	o := originAt(t, t.TempDir(), "api.git", hash)
	o.commit("refs/heads/main", files{"large": largeText()}, o.chain("refs/heads/main", 5))
	return o
}

func TestPushOmitsObjectsOfBases(t *testing.T) {
	t.Parallel()
	for _, hash := range []string{"sha1", "sha256"} {
		dev, p := cloneOf(t, largeOrigin(t, hash)), newPusher(t)
		write(t, dev+"/note", "first", 0o644)
		p.push(dev) // the checkout does not keep this commit

		text := read(t, dev+"/large") + "one more line\n"
		write(t, dev+"/large", text, 0o644)
		if dir := p.pushSmall(dev, defaultClone); read(t, dir+"/large") != text {
			t.Errorf("%s: the uncommitted line is missing", hash)
		}
		commitFile(t, dev, "note", "second")
		for range 2 { // the second pack is empty
			if got := stepGit(t, p.pushSmall(dev, defaultClone), "rev-list", "--count", "HEAD"); got != "7" {
				t.Errorf("%s: the workspace has %s commits, want 7", hash, got)
			}
		}
	}
}

func TestPushOfRewrittenHistory(t *testing.T) {
	t.Parallel()
	o := largeOrigin(t, "sha1")
	dev, p := cloneOf(t, o), newPusher(t)
	commitFile(t, dev, "feature", largeText())
	p.push(dev)

	commitFile(t, dev, "note", "amended", "--amend")
	if dir := p.pushSmall(dev, defaultClone); read(t, dir+"/feature") != read(t, dev+"/feature") {
		t.Error("the amended commit has the wrong content")
	}
	stepGit(t, dev, "checkout", "--quiet", "--orphan", "squashed")
	commitFile(t, dev, "note", "squashed")
	if got := stepGit(t, p.pushSmall(dev, defaultClone), "rev-list", "--count", "HEAD"); got != "1" {
		t.Errorf("the squashed history has %s commits", got)
	}
	colleague := cloneOf(t, o) // has none of the pushed commits, only their ancestors
	commitFile(t, colleague, "note", "other")
	p.pushSmall(colleague, defaultClone)

	if c, _ := p.push(cloneOf(t, largeOrigin(t, "sha256"))); len(c.BundleBases) > 0 {
		t.Errorf("unrelated history has the bases %v", c.BundleBases)
	}
}

func TestPushWithBasesHasCurrentTags(t *testing.T) {
	t.Parallel()
	dev, p := cloneOf(t, largeOrigin(t, "sha1")), newPusher(t)
	stepGit(t, dev, "tag", "-a", "-m", largeText(), "kept", "HEAD~3")
	stepGit(t, dev, "tag", "deleted", "HEAD~2")
	stepGit(t, dev, "tag", "newest")
	p.push(dev)
	stepGit(t, dev, "tag", "--delete", "deleted")
	stepGit(t, dev, "tag", "-a", "-m", "release", "added", "HEAD~1")
	stepGit(t, dev, "tag", "elsewhere", stepGit(t, dev, "commit-tree", "-m", "side", "HEAD^{tree}"))
	if got := stepGit(t, p.pushSmall(dev, defaultClone), "tag"); got != "added\nkept\nnewest" {
		t.Errorf("tags = %q", got)
	}
	stepGit(t, dev, "checkout", "--quiet", "HEAD~2")
	if got := stepGit(t, p.pushSmall(dev, defaultClone), "tag"); got != "kept" {
		t.Errorf("tags of an older commit = %q", got)
	}
}

func TestPushBasesWithShallowClones(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	o := largeOrigin(t, "sha1")
	for name, test := range map[string]struct {
		first, second string // clone options
		bases         int
		commits       string
	}{
		"same depth":          {"--depth=2", "--depth=2", 1, "3"},
		"shallower than base": {"--depth=3", "--depth=1", 1, "2"},
		"base is complete":    {"--no-tags", "--depth=1", 1, "2"},
		"deeper than base":    {"--depth=1", "--depth=3", 0, "4"},
		"complete":            {"--depth=2", "--no-tags", 0, "7"},
	} {
		p := newPusher(t)
		first, _ := p.push(cloneOf(t, o, test.first))
		dev := cloneOf(t, o, test.second)
		write(t, dev+"/note", "uncommitted", 0o644)
		c, size := p.push(dev)
		if len(c.BundleBases) != test.bases || (size <= smallBundle) != (test.bases > 0) {
			t.Errorf("%s: the bundle has %d bytes and %d bases", name, size, len(c.BundleBases))
		}
		warm := p.newNode()
		ensure(t, warm, first)
		for _, node := range []*Mirrors{warm, p.newNode()} {
			if got := stepGit(t, newWorkspace(t, node, c, defaultClone), "rev-list", "--count", "HEAD"); got != test.commits {
				t.Errorf("%s: the workspace has %s commits, want %s", name, got, test.commits)
			}
		}
	}
}

func TestBaseIsImportedOnce(t *testing.T) {
	t.Parallel()
	o := largeOrigin(t, "sha1")
	dev, p := cloneOf(t, o), newPusher(t)
	node := p.newNode()
	ensure(t, node, pushFrom(t, p.bundles, cloneOf(t, o, "--depth=1"), "")) // the base's commit, without its history
	base, _ := p.push(dev)
	commitFile(t, dev, "note", "second")
	second, _ := p.push(dev)
	if got := stepGit(t, newWorkspace(t, node, second, defaultClone), "rev-list", "--count", "HEAD"); got != "7" {
		t.Errorf("the workspace has %s commits, want 7", got)
	}

	if err := os.Remove(p.bundles[base.Bundle]); err != nil {
		t.Fatal(err)
	}
	commitFile(t, dev, "note", "third")
	third, _ := p.push(dev)
	ensure(t, node, third)
	if err := p.newNode().Ensure(t.Context(), third); err == nil || !strings.Contains(err.Error(), shortSHA(base.Bundle)) {
		t.Errorf("on a new node: want an error that names the missing base, got %v", err)
	}
}

func TestPushOmitsObjectsOfSubmodules(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	libSHA := originAt(t, root, "lib.git", "sha1").commit("refs/heads/main", files{"large": largeText()})
	o := originAt(t, root, "api.git", "sha1")
	o.commit("refs/heads/main", files{
		".gitmodules": gitmodules("lib", "../lib.git"), "lib": "=> " + libSHA, "narwhal.yml": "clone: {submodules: true}\n",
	})
	dev, p := cloneOf(t, o, "--recurse-submodules"), newPusher(t)
	p.push(dev)
	write(t, dev+"/lib/note", "uncommitted", 0o644)
	dir := p.pushSmall(dev, withSubmodules)
	if read(t, dir+"/lib/note") != "uncommitted" || read(t, dir+"/lib/large") != read(t, dev+"/lib/large") {
		t.Error("the submodule has the wrong content")
	}
}
