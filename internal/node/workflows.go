package node

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
)

// commitTree returns the files of a commit in this node's mirror.
func (n *node) commitTree(ctx context.Context, c fsm.Commit) (pipeline.Tree, error) {
	ctx, err := n.withGitPolicy(ctx, c.Repo)
	if err != nil {
		return nil, err
	}
	return runner.CommitTree(n.withCommitScope(ctx, c), n.worker.Mirrors, c), nil
}

// workflowSource is like pipelineSource, for the workflows of a commit.
func (n *node) workflowSource(ctx context.Context, c fsm.Commit) (*pipeline.Source, error) {
	tree, err := n.commitTree(ctx, c)
	if err != nil {
		return nil, err
	}
	paths, err := workflow.Find(tree, c.Forge)
	if len(paths) == 0 {
		return nil, cmp.Or(err, fs.ErrNotExist)
	}
	source, size := &pipeline.Source{Dir: path.Dir(paths[0])}, 0
	for _, name := range paths {
		data, err := tree.ReadFile(name)
		if err != nil {
			return nil, err
		}
		source.Files = append(source.Files, pipeline.Document{Path: name, Data: data})
		if size += len(data); size > pipeline.MaxSize { // the API rejects it
			break
		}
	}
	return source, nil
}

// listWorkflows describes the workflows of a commit in this node's mirror.
func (n *node) listWorkflows(ctx context.Context, c fsm.Commit) ([]api.Workflow, error) {
	tree, err := n.commitTree(ctx, c)
	if err != nil {
		return nil, err
	}
	paths, err := workflow.Find(tree, c.Forge)
	list := make([]api.Workflow, len(paths))
	skipped := settings.For(n.replica.State(), c.Repo).SkippedWorkflows()
	for i, path := range paths {
		list[i].File = event.FileName(path)
		if reason := skipped.Reason(path); reason != "" {
			list[i].Error = reason
			continue
		}
		data, err := tree.ReadFile(path)
		if err != nil {
			list[i].Error = err.Error()
			continue
		}
		wf, errs := workflow.Read(path, data)
		if len(errs) > 0 {
			list[i].Error = errs[:1].Error()
			continue
		}
		list[i].Name = wf.Name
		list[i].Inputs, list[i].Dispatch = event.Inputs(wf)
	}
	return list, errors.Join(err, ctx.Err())
}

// hasWorkflows reports whether a commit in this node's mirror is known to have a workflow file.
func (n *node) hasWorkflows(ctx context.Context, c fsm.Commit) bool {
	tree, err := n.commitTree(ctx, c)
	if err != nil {
		return false
	}
	paths, _ := workflow.Find(tree, c.Forge) // there are none after an error
	return len(paths) > 0
}

// workflowInputs returns the inputs of the workflow that a build of c names.
func (n *node) workflowInputs(ctx context.Context, c fsm.Commit) ([]pipeline.Input, error) {
	list, err := n.listWorkflows(ctx, c)
	for _, w := range list {
		if c.Event == fsm.EventManual && event.Selects(c, w.File) {
			return w.Inputs, err
		}
	}
	return nil, err
}
