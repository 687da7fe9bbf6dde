package planner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// includeReader is a Checkout that can list directories and fetch other repositories. If the Checkout does not
// implement it, a pipeline is a single file.
type includeReader interface {
	// ReadDir is like pipeline.Tree's, for a commit that has been fetched.
	ReadDir(ctx context.Context, c fsm.Commit, path string) (map[string]fs.FileMode, error)
	// FetchPinned fetches a tag or a commit, and returns c with its SHA. It returns fs.ErrNotExist for an unknown tag.
	FetchPinned(ctx context.Context, c fsm.Commit, ref string) (fsm.Commit, error)
}

// loadPipeline reads and checks the whole pipeline of a fetched commit: its file or directory, and all included files.
// name is the path of that file or directory.
func (p *Planner) loadPipeline(ctx context.Context, from fsm.Commit) (name string, file *pipeline.File, err error) {
	source, err := pipeline.Find(p.tree(ctx, from), from.PipelinePath)
	switch {
	case errors.Is(err, fs.ErrNotExist) && from.PipelinePath != "":
		return "", nil, fmt.Errorf("commit %s has no file %s, which is the repository's pipeline-path: %w",
			from.SHA, from.PipelinePath, errNoPipeline)
	case errors.Is(err, fs.ErrNotExist):
		return "", nil, fmt.Errorf("commit %s has no pipeline file (%s) at its root or in %s/: %w%s",
			from.SHA, strings.Join(pipeline.FileNames(), ", "), pipeline.DefaultDir, errNoPipeline, p.workflowHint(ctx, from))
	case err != nil:
		return "", nil, err
	}
	source.OpenRepo = func(repo, ref string) (pipeline.Tree, error) { return p.openIncludedRepo(ctx, repo, ref) }
	file, err = source.Read(p.readOptions(), p.work.Variables)
	return source.Name(), file, err
}

// workflowHint returns the end of the message for a missing pipeline file, if the commit has workflows that are off.
func (p *Planner) workflowHint(ctx context.Context, from fsm.Commit) string {
	if p.readsWorkflows() {
		return ""
	}
	if paths, _ := workflow.Find(p.tree(ctx, from), from.Forge); len(paths) == 0 { // also after an error
		return ""
	}
	return fmt.Sprintf("; to run its GitHub Actions workflows, use `narwhal repo set %s --workflows`", from.Repo)
}

func (p *Planner) readOptions() pipeline.Options {
	w := p.work
	return pipeline.Options{
		DefaultImage: cmp.Or(w.DefaultImage, p.cfg.DefaultImage), DefaultBranch: w.DefaultBranch,
		DefaultCPU: w.DefaultCPU, DefaultMemory: w.DefaultMemory,
	}
}

// openIncludedRepo fetches a repository that the leader has allowed the build to include. Its error is the same for a
// repository that does not exist, so that a build cannot find out which ones do.
func (p *Planner) openIncludedRepo(ctx context.Context, repo, ref string) (pipeline.Tree, error) {
	if p.cfg.OpenRepo != nil {
		return p.cfg.OpenRepo(repo, ref)
	}
	git, ok := p.cfg.Checkout.(includeReader)
	i := slices.IndexFunc(p.work.Includes, func(in link.IncludeRepo) bool {
		return in.Name == repo && (in.Forks || !p.onNoBranch)
	})
	if !ok || i < 0 {
		fix := "--set allow-include=" + p.work.Commit.Repo
		if p.plansFork() {
			fix += " --set allow-include-forks=true"
		}
		return nil, pipeline.RepoError(fmt.Sprintf("the repository was not added with `narwhal repo add`, or does not "+
			"allow this build to include it; its admin can run `narwhal repo set %s %s`", repo, fix))
	}
	allowed := p.work.Includes[i]
	c := fsm.Commit{Repo: repo, CloneURL: allowed.CloneURL}
	if p.cfg.WithPolicy != nil {
		ctx = p.cfg.WithPolicy(ctx, p.work.Protocols, allowed.CABundle)
	}
	if p.cfg.WithAccess != nil { // even without credentials, to replace those of the build's repository
		ctx = p.cfg.WithAccess(ctx, c, cmp.Or(allowed.Access, &fsm.CloneAccess{Repo: repo}))
	}
	c, err := git.FetchPinned(ctx, c, ref)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err = p.checkIdentity(ctx, repo, "", ""); err == nil {
			return nil, pipeline.ErrUnknownRef
		}
	case err == nil && ref != c.SHA: // another repository can have the same tag
		err = p.checkIdentity(ctx, repo, ref, c.SHA)
	}
	if err != nil {
		return nil, checkoutError{err}
	}
	p.logf("including %s@%s, which is commit %s", repo, ref, c.SHA)
	return CommitTree(ctx, p.cfg.Checkout, c), nil
}

// CommitTree returns the files of a fetched commit.
func CommitTree(ctx context.Context, git Checkout, c fsm.Commit) pipeline.Tree {
	return commitTree{ctx, git, c}
}

type commitTree struct {
	ctx    context.Context
	git    Checkout
	commit fsm.Commit
}

func (t commitTree) ReadFile(path string) ([]byte, error) {
	data, err := t.git.ReadFile(t.ctx, t.commit, path)
	return data, asCheckoutError(err)
}

func (t commitTree) ReadDir(path string) (map[string]fs.FileMode, error) {
	git, ok := t.git.(includeReader)
	if !ok {
		return nil, fs.ErrNotExist
	}
	entries, err := git.ReadDir(t.ctx, t.commit, path)
	return entries, asCheckoutError(err)
}

func asCheckoutError(err error) error {
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return checkoutError{err}
}

// prefetcher is a Checkout that can clone a repository in the background.
type prefetcher interface {
	// Prefetch starts a clone, unless this node or a peer has one. The nodes of the build's jobs then share it.
	Prefetch(ctx context.Context, c fsm.Commit)
}

// prefetch starts to fetch the full history if a planned job will need it.
func (p *Planner) prefetch(ctx context.Context, plan pipeline.Pipeline) {
	git, ok := p.cfg.Checkout.(prefetcher)
	if ok && slices.ContainsFunc(plan.Jobs, func(j pipeline.Job) bool {
		return j.Skip == "" && j.Trigger == nil && j.Deferred == nil && !j.Clone.Skip && j.Clone.Depth == 0
	}) {
		git.Prefetch(ctx, p.work.Commit)
	}
}
