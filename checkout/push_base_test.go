package checkout

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
)

// useRemote has s create a base from the remote at url, and offers it to the next push. It returns the base's commit, or
// "" if there is no base.
func (p *pusher) useRemote(s *Mirrors, url string, commits ...string) (head string, err error) {
	p.chain = nil
	c := fsm.Commit{Repo: "acme/api", CloneURL: url}
	err = s.BundleBase(p.t.Context(), c, commits, func(r io.Reader) (string, error) {
		var data strings.Builder
		header, pack, err := bundle.ReadHeader(io.TeeReader(r, &data))
		if err == nil {
			_, err = io.Copy(io.Discard, pack)
		}
		digest := p.bundles.put(p.t, data.String())
		p.chain, head = []bundle.Base{header.Base(digest)}, header.Commit()
		return digest, err
	})
	return head, err
}

func TestFirstPushOmitsTheRemoteHistory(t *testing.T) {
	t.Parallel()
	for _, hash := range []string{"sha1", "sha256"} {
		o, p := largeOrigin(t, hash), newPusher(t)
		o.git("tag", "--annotate", "--message", "one", "v1", "main~1")
		dev, published := cloneOf(t, o), o.git("rev-parse", "main")
		later := o.commit("refs/heads/main", files{"later": "1"}, published) // the checkout lacks it
		o.git("tag", "v2", later)
		commitFile(t, dev, "note", "never pushed")
		creator := open(t, func(c *Config) { c.Bundles = p.bundles })
		head, err := p.useRemote(creator, "file://"+o.dir, strings.Fields(stepGit(t, dev, "rev-list", "HEAD"))...)
		if head != published || err != nil {
			t.Fatalf("%s: the base is %q, error %v; want %s", hash, head, err, published)
		}
		base := p.chain[0].Bundle
		if err := os.RemoveAll(o.dir); err != nil { // as after a force push
			t.Fatal(err)
		}
		dir := p.pushSmall(dev, defaultClone)
		wantGit(t, dir, "7", "rev-list", "--count", "HEAD")
		wantGit(t, dir, "v1", "tag")

		p.chain = p.chain[:1]
		c, _ := p.push(dev)
		delete(p.bundles, base) // the node that created the base does not import it
		wantGit(t, newWorkspace(t, creator, c, defaultClone), "7", "rev-list", "--count", "HEAD")
	}
}

func TestBaseHasOnlyPublishedCommits(t *testing.T) {
	t.Parallel()
	o, p, s := newHTTPOrigin(t), newPusher(t), open(t)
	root := o.commit("refs/heads/main", files{"a": "1"})
	rewritten := o.commit("refs/heads/main", files{"a": "2"}, root)
	fork := o.commit("refs/pull/1/head", files{"a": "fork"}, rewritten)
	ensure(t, s, o.at(fork, "refs/pull/1/head"))
	blob := o.git("rev-parse", fork+":a")
	o.git("update-ref", "refs/heads/main", root)

	if head, err := p.useRemote(s, o.url, blob, fork, rewritten); head != "" || err != nil {
		t.Errorf("without a published commit: the base is %q, error %v", head, err)
	}
	if head, err := p.useRemote(s, o.url, blob, fork, rewritten, root); head != root || err != nil {
		t.Fatalf("the base is %q, error %v; want %s", head, err, root)
	}
	pushes := mirrorOf(t, s, fsm.Commit{Repo: "acme/api", SHA: root, Bundle: p.chain[0].Bundle})
	if got, err := pushes.presentObjects(t.Context(), []string{blob, fork, rewritten, root}); len(got) != 1 || err != nil {
		t.Errorf("the jobs of a push can read %q, error %v; want only %s", got, err, root)
	}

	o.denied.Store(true)
	if head, err := p.useRemote(s, o.url, root); head != "" || !errors.Is(err, ErrAuth) {
		t.Errorf("without access to the remote: the base is %q, error %v", head, err)
	}
}
