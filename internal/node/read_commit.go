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
	if err == nil {
		info.Inputs, err = n.readInputs(ctx, c)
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

func (n *node) readInputs(ctx context.Context, c fsm.Commit) ([]pipeline.Input, error) {
	source, err := n.pipelineSource(ctx, c)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the commit has no %s", pipeline.Paths(c.PipelinePath)[0])
	}
	if err != nil {
		return nil, err
	}
	return source.Inputs()
}
