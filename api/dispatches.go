package api

// This file reads a repository's remote for the steps that list and start workflows.

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/fsm"
)

// ResolveDispatch completes a commit that has Repo, Ref and optionally Workflow, and checks the inputs as for a manual build.
func (s *Server) ResolveDispatch(
	ctx context.Context, state *fsm.State, c fsm.Commit, inputs map[string]string,
) (fsm.Commit, error) {
	return s.resolver.commitForJob(context.WithValue(ctx, stateKey, state), c, inputs)
}

// WorkflowNames returns the names of the workflows on a repository's default branch, by file name.
func (s *Server) WorkflowNames(ctx context.Context, state *fsm.State, repo string) (map[string]string, error) {
	const anyWorkflow = "*" // an error in the pipeline file then has no effect
	_, info, err := s.resolver.readHead(context.WithValue(ctx, stateKey, state), fsm.Commit{Repo: repo, Workflow: anyWorkflow})
	if err == nil && info.FileError != "" {
		err = errors.New(info.FileError)
	}

	names := make(map[string]string)
	for _, w := range info.Workflows {
		names[w.File] = w.Name
	}
	return names, err
}

// readHead returns the commit of a manual build at the head of c.Ref.
func (rr *refResolver) readHead(ctx context.Context, c fsm.Commit) (fsm.Commit, CommitInfo, error) {
	repo, ok := stateOf(ctx).Repo(c.Repo)
	if !ok {
		return c, CommitInfo{}, repoNotFound(c.Repo)
	}
	head, _, err := rr.resolve(ctx, repo, c.Ref)
	if err != nil {
		return c, CommitInfo{}, err
	}

	c = manualCommit(fsm.Commit{Repo: repo.Name, CloneURL: repo.CloneURL, Ref: head.Ref, SHA: head.SHA, Workflow: c.Workflow})
	return c, rr.commits.read(ctx, c), nil
}
