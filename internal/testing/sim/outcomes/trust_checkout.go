package outcomes

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
)

// trustCheckout is a checkout for requests that may claim anything. It selects the remote by the clone URL.
type trustCheckout struct {
	*checkout
	sources   map[string]source // by SHA
	takenOver map[string]string // the newcomer's remotes, by the path that each has taken over
	identify  func(repo string) error
	botName   string // the author of the bot's commits
}

func remoteName(url string) string { return strings.TrimPrefix(url, cloneURL("")) }

// remoteAt returns the remote that a URL leads to. The forge redirects the old URL of a repository that has moved.
func (co *trustCheckout) remoteAt(url string) string {
	return cmp.Or(co.takenOver[remoteName(url)], remoteName(url))
}

// hasCommit reports whether a commit is on one of a remote's refs that have the prefix.
func (r *remote) hasCommit(repo, prefix string, c *commit) bool {
	for name, head := range r.heads {
		if name.repo == repo && strings.HasPrefix(name.name, prefix) && head.contains(c) {
			return true
		}
	}
	return false
}

func (co *trustCheckout) Ensure(_ context.Context, c fsm.Commit) error {
	if c.Bundle == "" && !co.git.hasCommit(co.remoteAt(c.CloneURL), "refs/", co.commit(c)) {
		return missingCommitError{}
	}
	return nil
}

type missingCommitError struct{}

func (missingCommitError) Error() string   { return "the remote does not have the commit" }
func (missingCommitError) Permanent() bool { return true }

func (co *trustCheckout) ReadFile(_ context.Context, c fsm.Commit, path string) ([]byte, error) {
	text, ok := co.sources[c.SHA].files[path]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return []byte(text), nil
}

func (co *trustCheckout) Describe(ctx context.Context, c fsm.Commit) (message, author string, err error) {
	message, author, err = co.checkout.Describe(ctx, c)
	if s := co.sources[c.SHA]; s.author == bot && !s.hasOtherName {
		author = co.botName
	}
	return message, author, err
}

func (co *trustCheckout) ReadDir(_ context.Context, c fsm.Commit, dir string) (map[string]fs.FileMode, error) {
	return listFiles(co.sources[c.SHA].files, dir)
}

func (co *trustCheckout) Changed(ctx context.Context, c fsm.Commit) ([]string, bool, error) {
	c.Repo, c.Base = appRepo, "main" // every commit descends from the first one of that branch
	return co.checkout.Changed(ctx, c)
}

func (co *trustCheckout) RefHead(_ context.Context, c fsm.Commit, _ fsm.BuildID) (string, error) {
	if head := co.git.heads[ref{co.remoteAt(c.CloneURL), c.Ref}]; head != nil {
		return head.sha, nil
	}
	return "", nil
}

// Verify follows checkout.Mirrors.Verify.
func (co *trustCheckout) Verify(_ context.Context, c fsm.Commit, head string, _ fsm.BuildID) (fsm.Verification, error) {
	isPull := c.Branch() == "" && c.Tag() == "" || c.Event == fsm.EventPullRequest
	switch {
	case isPull && !co.git.hasCommit(co.remoteAt(c.CloneURL), branchPrefix, co.commit(c)):
		return fsm.NotOnRef, nil
	case head == c.SHA, c.Tag() == "" && co.git.commits[head].contains(co.commit(c)):
		return fsm.Verified, nil
	case isPull:
		return fsm.OnBranch, nil
	}
	return fsm.NotOnRef, nil
}

// CheckIdentity is the planner's check that no other repository has taken over the URL of repo.
func (co *trustCheckout) CheckIdentity(_ context.Context, repo, _, _ string) error {
	return co.identify(repo)
}

// listRefs implements api.Deps.Refs.
func (co *trustCheckout) listRefs(_ context.Context, request api.HeadsRequest) (refs api.RemoteRefs, _ error) {
	for r, head := range co.git.heads {
		if r.repo == co.remoteAt(request.CloneURL) && (r.branch() != "" || r.isTag()) {
			refs = append(refs, api.RemoteHead{Ref: r.name, SHA: head.sha, Default: r.name == mainRef})
		}
	}
	if refs == nil {
		return nil, errors.New("repository not found")
	}
	slices.SortFunc(refs, func(a, b api.RemoteHead) int { return strings.Compare(a.Ref, b.Ref) })
	return refs, nil
}

// listHeads implements heads.Config.Look.
func (co *trustCheckout) listHeads(ctx context.Context, url string) (all []heads.Head, _ error) {
	refs, err := co.listRefs(ctx, api.HeadsRequest{CloneURL: url})
	for _, r := range refs {
		all = append(all, heads.Head{Ref: r.Ref, SHA: r.SHA})
	}
	return all, err
}

// readCommit implements api.Deps.ReadCommit.
func (co *trustCheckout) readCommit(ctx context.Context, request api.CommitRequest) (info api.CommitInfo) {
	source, err := pipeline.Find(runner.CommitTree(ctx, co, request.Commit), request.Commit.PipelinePath)
	if err == nil {
		info.Inputs, err = source.Inputs()
	}
	if err = errors.Join(err, co.Ensure(ctx, request.Commit)); err != nil {
		info.FileError = err.Error()
	}
	info.Workflows = dispatchable(co.sources[request.Commit.SHA].files)
	return info
}
