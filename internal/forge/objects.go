package forge

// This file reads git's objects through the API.

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strconv"

	gitea "gitea.dev/sdk"
	"github.com/google/go-github/v94/github"
	gitlab "gitlab.com/gitlab-org/api/client-go/v3"
)

// Branch is a branch and the commit that it points to.
type Branch struct {
	Name    string
	SHA     string
	Message string // the commit's whole message
}

// Directory identifies a directory of a commit. GitLab finds it by Commit and Path, and the other forges by ID.
type Directory struct {
	Commit string
	Path   string // empty for the root
	ID     string // of the tree; empty for the root
}

// Entry is an entry of a Directory.
type Entry struct {
	Name string
	Mode string // in octal
	ID   string // of the object
}

// ErrLargeDirectory is returned by Client.ReadDir if the entries do not fit into one response.
var ErrLargeDirectory = errors.New("the directory has too many entries")

func (g gitHubRepos) Branch(ctx context.Context, repo, branch string) (found Branch, err error) {
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) error {
		b, _, err := api.Repositories.GetBranch(ctx, owner, name, branch, 0)
		found = Branch{Name: b.GetName(), SHA: b.GetCommit().GetSHA(), Message: b.GetCommit().GetCommit().GetMessage()}
		return err
	})
	return found, err
}

func (g gitHubRepos) ReadDir(ctx context.Context, repo string, dir Directory) (entries []Entry, err error) {
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) error {
		tree, _, err := api.Git.GetTree(ctx, owner, name, cmp.Or(dir.ID, dir.Commit), false)
		if tree.GetTruncated() {
			return ErrLargeDirectory
		}
		entries = convert(tree.GetEntries(), func(e *github.TreeEntry) Entry {
			return Entry{Name: e.GetPath(), Mode: e.GetMode(), ID: e.GetSHA()}
		})
		return err
	})
	return entries, err
}

func (g gitHubRepos) ReadBlob(ctx context.Context, repo, id string) (data []byte, err error) {
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) (err error) {
		data, _, err = api.Git.GetBlobRaw(ctx, owner, name, id)
		return err
	})
	return data, err
}

func (g *gitLab) Branch(ctx context.Context, repo, branch string) (Branch, error) {
	b, _, err := g.api.Branches.GetBranch(repo, branch, gitlab.WithContext(ctx))
	if err != nil || b == nil || b.Commit == nil {
		return Branch{}, err
	}
	return Branch{Name: b.Name, SHA: b.Commit.ID, Message: b.Commit.Message}, nil
}

func (g *gitLab) ReadDir(ctx context.Context, repo string, dir Directory) ([]Entry, error) {
	opts := &gitlab.ListTreeOptions{ListOptions: gitlab.ListOptions{PerPage: pageSize}, Ref: &dir.Commit}
	if dir.Path != "" {
		opts.Path = &dir.Path
	}
	nodes, _, err := g.api.Repositories.ListTree(repo, opts, gitlab.WithContext(ctx))
	if len(nodes) >= pageSize {
		return nil, ErrLargeDirectory
	}
	return convert(nodes, func(n *gitlab.TreeNode) (e Entry) {
		if n != nil {
			e = Entry{Name: n.Name, Mode: n.Mode, ID: n.ID}
		}
		return e
	}), err
}

func (g *gitLab) ReadBlob(ctx context.Context, repo, id string) ([]byte, error) {
	data, _, err := g.api.Repositories.RawBlobContent(repo, id, gitlab.WithContext(ctx))
	return data, err
}

func (g *giteaClient) Branch(ctx context.Context, repo, branch string) (Branch, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return Branch{}, err
	}
	b, _, err := g.api.Repositories.GetRepoBranch(ctx, owner, name, branch)
	if err != nil || b == nil || b.Commit == nil {
		return Branch{}, err
	}
	return Branch{Name: b.Name, SHA: b.Commit.ID, Message: b.Commit.Message}, nil
}

func (g *giteaClient) ReadDir(ctx context.Context, repo string, dir Directory) ([]Entry, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return nil, err
	}
	tree, _, err := g.api.Git.GetTrees(ctx, owner, name, gitea.ListTreeOptions{Ref: cmp.Or(dir.ID, dir.Commit)})
	if err != nil {
		return nil, err
	}
	if tree.Truncated || tree.TotalCount > len(tree.Entries) {
		return nil, ErrLargeDirectory
	}
	return convert(tree.Entries, func(e gitea.GitEntry) Entry { return Entry{Name: e.Path, Mode: e.Mode, ID: e.SHA} }), nil
}

func (g *giteaClient) ReadBlob(ctx context.Context, repo, id string) ([]byte, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return nil, err
	}
	blob, _, err := g.api.Git.GetBlob(ctx, owner, name, id)
	if err != nil {
		return nil, err
	}
	return base64.StdEncoding.DecodeString(blob.Content)
}

type lowQuotaKey struct{}

// WithLowQuota returns a context with which a Client calls notify if a response reports that less than half of the rate
// limit is left.
func WithLowQuota(ctx context.Context, notify func()) context.Context {
	return context.WithValue(ctx, lowQuotaKey{}, notify)
}

// checkQuota implements WithLowQuota.
func checkQuota(ctx context.Context, header http.Header) {
	notify, ok := ctx.Value(lowQuotaKey{}).(func())
	if !ok {
		return
	}
	limit, _ := strconv.Atoi(cmp.Or(header.Get("X-RateLimit-Limit"), header.Get("RateLimit-Limit")))
	remaining, err := strconv.Atoi(cmp.Or(header.Get("X-RateLimit-Remaining"), header.Get("RateLimit-Remaining")))
	if err == nil && 2*remaining < limit {
		notify()
	}
}
