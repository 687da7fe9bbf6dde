package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/pipeline"
)

// readCommit implements api.Deps.ReadCommit. It must not be called on a witness.
func (n *node) readCommit(ctx context.Context, request api.CommitRequest) (info api.CommitInfo) {
	c := request.Commit
	ctx, err := n.withGitPolicy(ctx, c.Repo)
	if err != nil {
		return api.CommitInfo{FileError: err.Error()}
	}
	ctx = n.withCommitScope(n.worker.WithAccess(ctx, c, request.Access), c)
	err = n.worker.Mirrors.Ensure(ctx, c)
	if err == nil {
		info.Message, info.Author, err = n.worker.Mirrors.Describe(ctx, c)
	}
	if err == nil && request.Workflows {
		info.Workflows, err = n.listWorkflows(ctx, c)
	}
	if err == nil && c.Workflow == "" {
		err = n.readInputs(ctx, c, &info)
	}
	if err != nil {
		info.FileError = err.Error()
	}
	return info
}

// withCommitScope returns a context with which the mirrors fetch no history, and find a pushed commit where its jobs do.
func (n *node) withCommitScope(ctx context.Context, c fsm.Commit) context.Context {
	var id fsm.RepoID
	if repo, ok := n.replica.State().Repo(c.Repo); ok {
		id = repo.ID
	}
	return worker.WithoutHistory(ctx, id)
}

// readInputs adds the inputs of the pipeline file to info. A commit with info.Workflows needs no such file.
func (n *node) readInputs(ctx context.Context, c fsm.Commit, info *api.CommitInfo) error {
	source, err := n.pipelineSource(ctx, c)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && len(info.Workflows) > 0:
		return nil
	case missing:
		info.OnlyWorkflows = n.hasWorkflows(ctx, c)
		return fmt.Errorf("the commit has no %s", pipeline.Paths(c.PipelinePath)[0])
	case err != nil:
		return err
	}
	info.Inputs, err = source.Inputs()
	return err
}
