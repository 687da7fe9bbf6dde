package node

import (
	"context"
	"errors"
	"io/fs"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// declaredInputs returns the inputs that a commit's pipeline declares. It must not be called on a witness.
func (n *node) declaredInputs(ctx context.Context, c fsm.Commit) ([]pipeline.Input, error) {
	if c.Workflow != "" {
		return n.workflowInputs(ctx, c)
	}
	source, err := n.pipelineSource(ctx, c)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // the build will report the missing file
	}
	if err != nil {
		return nil, err
	}
	return source.Inputs()
}

// pipelineSource finds a commit's pipeline in this node's mirror. It returns fs.ErrNotExist if there is none.
func (n *node) pipelineSource(ctx context.Context, c fsm.Commit) (*pipeline.Source, error) {
	tree, err := n.commitTree(ctx, c)
	if err != nil {
		return nil, err
	}
	return pipeline.Find(tree, c.PipelinePath)
}

// pipelineFile implements api.Deps.PipelineFile.
func (n *node) pipelineFile(ctx context.Context, c fsm.Commit) (name string, data []byte, err error) {
	find := n.pipelineSource
	if c.Workflow != "" {
		find = n.workflowSource
	}
	source, err := find(ctx, c)
	if err != nil {
		return "", nil, err
	}
	return source.Name(), source.Text(), nil
}
