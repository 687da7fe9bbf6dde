// Package actions provides the actions and reusable workflows of other repositories. A plan job resolves each one to a
// commit, and stores that commit's files as a replicated archive. Each job then gets a private copy of them.
//
// Invariant: files are stored under the URL that they were fetched from, and under the repository whose credentials were
// used. A build reads them only if its own settings lead to that URL, and if it may use those credentials. No job can
// write to anything that another job reads.
//
// Start reading at Resolver.Pin for the plan, and at Client.Stage for a job. source.go has the rules, index.go the
// replicated index, and store.go the node's unpacked copies.
package actions

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/filetree"
	"github.com/codepr/narwhal/internal/workflow/actions/allowlist"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Limits on the files of one commit.
const (
	maxBytes = 1 << 30
	maxFiles = 200_000
)

// Git is the part of checkout.Mirrors that fetches other repositories.
type Git interface {
	Heads(ctx context.Context, url string) ([]checkout.Head, error)
	FetchPinned(ctx context.Context, c fsm.Commit, ref string) (fsm.Commit, error)
	Checkout(ctx context.Context, c fsm.Commit, clone pipeline.Clone, dir string) error
}

// Blobs is runner.Blobs.
type Blobs interface {
	Put(ctx context.Context, r io.Reader, limit int64) (digest string, size int64, err error)
	Path(ctx context.Context, b fsm.Blob) (string, error)
	Copy(ctx context.Context, b fsm.Blob) (fsm.NodeID, error)
}

// Client gets actions for one attempt.
type Client struct {
	Node  fsm.NodeID
	Store *Store
	Git   Git // if it is nil, every action of another repository is an error
	Blobs Blobs
	Index Index
	// WithAccess returns a context with which Git uses a repository's credentials.
	WithAccess func(ctx context.Context, c fsm.Commit, access *fsm.CloneAccess) context.Context

	Work *link.Work
	Logf func(format string, args ...any)
}

func (c *Client) settings() *jobspec.ActionSettings {
	if c.Work.Workflow == nil {
		return &jobspec.ActionSettings{}
	}
	return &c.Work.Workflow.Actions
}

// Stage copies the actions of other repositories into dir, each to its jobspec.Action.Dir. The settings may have changed
// since the plan, so it checks them again.
func (c *Client) Stage(ctx context.Context, spec *jobspec.Spec, dir string) error {
	server := allowlist.DefaultServer(c.settings(), spec.File)
	var staged []string
	for _, a := range spec.Actions {
		if uses, _ := jobspec.ParseUses(a.Uses); uses.Repo != "" {
			host, _, _ := strings.Cut(a.Name, "/")
			uses.Server = "https://" + host
			if err := c.checkAllowed(reference{uses, a.Uses}, server); err != nil {
				return fmt.Errorf("action %s: %w", a.Uses, rejectedError{err})
			}
		}
		if a.IsOwn() || slices.Contains(staged, a.Dir()) {
			continue
		}
		if err := c.stage(ctx, a, filepath.Join(dir, a.Dir())); err != nil {
			return fmt.Errorf("action %s: %w", a.Uses, err)
		}
		staged = append(staged, a.Dir())
		c.Logf("action %s is commit %s", a.Uses, a.SHA)
	}
	return nil
}

func (c *Client) stage(ctx context.Context, a jobspec.Action, to string) error {
	from, err := c.pinnedFiles(ctx, a)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return filetree.Copy(from, to)
}

// rejectedError is the error for an action that cannot be used until the workflow or a setting changes.
type rejectedError struct{ error }

// Cause gives the attempt its cause.
func (rejectedError) Cause() fsm.Cause { return fsm.CauseDenied }

// Permanent reports that a retry would also fail.
func (rejectedError) Permanent() bool { return true }

// pinnedFiles returns the node's directory with the files of a pinned action. It fetches the commit again only if no node
// can supply the archive.
func (c *Client) pinnedFiles(ctx context.Context, a jobspec.Action) (string, error) {
	if c.Git == nil {
		return "", errNoGit
	}
	src, err := c.pinnedSource(a)
	if err != nil {
		return "", rejectedError{err}
	}
	if dir, ok := c.Store.find(src, a.SHA); ok {
		return dir, nil
	}
	if v, ok := c.stored(ctx, src, a.SHA); ok {
		return v.dir, nil
	}
	if dir, err := c.unpack(ctx, src, a.SHA, fsm.Blob{Digest: a.Blob}); err == nil { // the index may have lost it
		return dir, nil
	}
	v, err := c.fetch(ctx, src, a.SHA)
	return v.dir, err
}

// version is a commit whose files are on this node.
type version struct {
	src  source
	sha  string
	blob fsm.Blob
	dir  string
}

// stored returns the commit that the index has for a ref or a SHA, if a node can supply its files.
func (c *Client) stored(ctx context.Context, src source, ref string) (v version, ok bool) {
	e, sha, ok := c.lookUp(ctx, src, ref)
	if !ok {
		return v, false
	}
	dir, err := c.unpack(ctx, src, sha, e.Blob)
	if err != nil {
		c.Logf("cannot get the stored copy of %s at %s: %v", src.url, sha, err)
	}
	return version{src, sha, e.Blob, dir}, err == nil
}

// unpack returns the node's directory for a commit, and creates it from an archive if necessary.
func (c *Client) unpack(ctx context.Context, src source, sha string, b fsm.Blob) (string, error) {
	return c.Store.ensure(src, sha, func(dir string) error {
		path, err := c.Blobs.Path(ctx, b)
		if err != nil {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }() // opened read-only
		sum, err := archive.Unpack(ctx, f, archive.UnpackOptions{Root: dir, SkipOutsideLinks: true})
		for _, link := range sum.Skipped {
			c.Logf("warning: %s at %s: skipped the symbolic link %q, which leads out of the repository", src.url, sha, link)
		}
		return err
	})
}

// errNoGit is returned if a program has created the runner without the dependencies for actions.
var errNoGit = rejectedError{errors.New("this runner cannot fetch other repositories")}

// gitContext replaces the credentials and the scope of the build's repository with those for a source.
func (c *Client) gitContext(ctx context.Context, src source) context.Context {
	ctx = checkout.WithScope(ctx, checkout.Scope{Depth: 1})
	if src.repo == "" {
		return checkout.WithAccess(ctx, checkout.Access{Anonymous: true})
	}
	ctx = checkout.WithPolicy(ctx, checkout.Policy{Protocols: c.Work.Protocols, CABundle: src.caBundle})
	return c.WithAccess(ctx, fsm.Commit{Repo: src.repo, CloneURL: src.url}, src.access)
}

// fetch fetches a commit, stores its files on two nodes, and adds it to the index.
func (c *Client) fetch(ctx context.Context, src source, sha string) (v version, err error) {
	gitCtx := c.gitContext(ctx, src)
	commit := fsm.Commit{Repo: src.repo, CloneURL: src.url}
	if src.repo == "" {
		commit.Repo = src.url // for messages; no repository has this name
	}
	if commit, err = c.Git.FetchPinned(gitCtx, commit, sha); err != nil {
		return v, err
	}
	v = version{src: src, sha: commit.SHA}
	if v.blob, err = c.pack(gitCtx, commit); err != nil {
		return v, err
	}
	if second, err := c.Blobs.Copy(ctx, v.blob); err != nil {
		c.Logf("warning: %s is stored on this node only: %v", src.url, err)
	} else if second != "" {
		v.blob.Holders = append(v.blob.Holders, second)
	}
	if v.dir, err = c.unpack(ctx, src, v.sha, v.blob); err != nil {
		return v, err
	}
	c.record(ctx, v, v.sha)
	c.Logf("fetched commit %s of %s", v.sha, src.url)
	return v, nil
}

// pack stores the files of a fetched commit as a blob on this node.
func (c *Client) pack(ctx context.Context, commit fsm.Commit) (b fsm.Blob, err error) {
	dir, err := c.Store.tempDir()
	if err != nil {
		return b, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := c.Git.Checkout(ctx, commit, pipeline.Clone{Depth: 1}, dir); err != nil {
		return b, err
	}
	if err := os.RemoveAll(filepath.Join(dir, ".git")); err != nil {
		return b, err
	}
	r, w := io.Pipe()
	var packing sync.WaitGroup
	packing.Go(func() {
		_, err := archive.Pack(ctx, w, archive.PackOptions{
			Root: dir, Paths: []string{"."}, Limit: maxBytes, MaxFiles: maxFiles, Cache: true,
		})
		w.CloseWithError(err)
	})
	b.Holders = []fsm.NodeID{c.Node}
	b.Digest, b.Size, err = c.Blobs.Put(ctx, r, 2*maxBytes)
	r.CloseWithError(err)
	packing.Wait()
	if errors.Is(err, archive.ErrTooLarge) {
		err = rejectedError{err}
	}
	return b, err
}
