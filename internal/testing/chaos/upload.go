package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// pushRepoName is a repository that has no remote, so its builds depend on the uploads alone.
const pushRepoName = "chaos/pushed"

// workingTree is the checkout whose uncommitted changes the load uploads.
type workingTree struct {
	mu  sync.Mutex // held while the tree has the content of one request
	dir string
}

func newWorkingTree(config Config) (*workingTree, error) {
	repo, err := testcluster.NewRepository(filepath.Join(config.Dir, pushRepoName), pushRepoName)
	if err != nil {
		return nil, err
	}
	_, err = repo.Commit("base", map[string]string{"narwhal.yml": config.pipelineFile(pipelines[pushPipeline])})
	return &workingTree{dir: repo.Dir}, err
}

// prepare writes the request's file to the tree, and captures the tree in scratch.
func (t *workingTree) prepare(ctx context.Context, req *buildRequest, scratch string) (*bundle.Source, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := os.WriteFile(filepath.Join(t.dir, pushedFile), []byte(pushedContent(req)), 0o600); err != nil {
		return nil, err
	}
	return bundle.Prepare(ctx, t.dir, "", scratch)
}

// upload does what `narwhal push` does. It does not run the command, because each run has a new idempotency key, and
// one that failed may still have created a build.
func (l *load) upload(ctx context.Context, req *buildRequest) (err error) {
	scratch, err := os.MkdirTemp(l.config.Dir, "push")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	source, err := l.tree.prepare(ctx, req, scratch)
	if err != nil {
		return err
	}
	call := now()
	b, err := l.send(ctx, func(ctx context.Context, c *client.Client) (api.Build, error) {
		offered, err := c.PushBases(ctx, pushRepoName)
		if err != nil {
			return api.Build{}, err
		}
		b, err := sendBundle(ctx, c, source, offered, req.key)
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.CodeBaseMissing {
			return sendBundle(ctx, c, source, api.PushBases{}, req.key)
		}
		return b, err
	})
	if err != nil {
		return fmt.Errorf("push a working tree: %w", err)
	}
	l.record(req, operation{kind: "create", call: call}, b)
	return nil
}

// sendBundle uploads the objects of source that the offered bases lack.
func sendBundle(ctx context.Context, c *client.Client, source *bundle.Source, offered api.PushBases,
	key string) (api.Build, error) {
	chains := make([][]bundle.Base, len(offered.Chains))
	for i, chain := range offered.Chains {
		for _, base := range chain.Bases {
			chains[i] = append(chains[i], bundle.Base(base))
		}
	}
	packed, bases, err := source.Write(ctx, chains)
	if err != nil {
		return api.Build{}, err
	}
	accepted, err := c.Push(ctx, client.Push{
		Repo: pushRepoName, SHA: packed.SHA, Ref: packed.Ref, Key: key, Size: packed.Size, Bases: bases,
		Open: func() (io.ReadCloser, error) { return os.Open(packed.Path) },
	})
	return accepted.Build, err
}
