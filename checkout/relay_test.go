package checkout

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// openWorker opens mirrors that fetch through the mirrors of a node. That node first fetches the commit that c points to.
func openWorker(t *testing.T, node *Mirrors, c *fsm.Commit) *Mirrors {
	var uploads sync.WaitGroup
	t.Cleanup(uploads.Wait)
	relay := func(_ context.Context, url string, _ []fsm.NodeID) (io.ReadWriteCloser, error) {
		commit := *c
		if url != commit.CloneURL {
			return nil, ErrForbidden
		}
		if err := node.Ensure(t.Context(), commit); err != nil {
			return nil, err
		}
		workerEnd, nodeEnd := net.Pipe()
		uploads.Go(func() { _ = node.UploadPack(t.Context(), commit, nodeEnd) }) // the worker's git reports any failure
		return workerEnd, nil
	}
	return open(t, func(cfg *Config) { cfg.Relay = relay })
}

func TestWorkerFetchesThroughANode(t *testing.T) {
	t.Parallel()
	for depth, commits := range map[int][]string{0: {"5", "6", "7"}, 2: {"2", "2", "2"}} {
		o := newHTTPOrigin(t)
		c := o.at(o.chain("refs/heads/main", 5), "refs/heads/main")
		o.git("tag", "-a", "-m", "release", "v1", c.SHA)
		worker := openWorker(t, open(t), &c)
		for i, ref := range []string{"refs/heads/main", "refs/heads/main", "refs/pull/1/head"} {
			if i > 0 {
				c = o.at(o.commit(ref, files{"a": ref}, c.SHA), ref)
			}
			dir := runJob(t, worker, c, fsm.BuildID(i+1), Scope{Depth: depth})
			wantGit(t, dir, c.SHA, "rev-parse", "HEAD")
			wantGit(t, dir, commits[i], "rev-list", "--count", "HEAD")
			wantGit(t, dir, c.CloneURL, "remote", "get-url", "origin")
			if i == 0 {
				wantGit(t, dir, "v1", "describe")
			}
			o.wantPacks(t, 1) // the node's
		}
	}
}

func TestWorkerGetsTheNodesRefusal(t *testing.T) {
	t.Parallel()
	o, other := newHTTPOrigin(t), newHTTPOrigin(t)
	allowed := other.at(other.chain("refs/heads/main", 1), "refs/heads/main")
	err := openWorker(t, open(t), &allowed).Ensure(t.Context(), o.at(o.chain("refs/heads/main", 2), "refs/heads/main"))
	if !errors.Is(err, ErrForbidden) {
		t.Errorf("got %v, want ErrForbidden", err)
	}
	o.wantPacks(t, 0)
}
