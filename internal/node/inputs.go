package node

import (
	"context"
	"errors"
	"io/fs"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// declaredInputs returns the inputs that a commit's pipeline file declares. It must not be called on a witness.
func (n *node) declaredInputs(ctx context.Context, c fsm.Commit) ([]pipeline.Input, error) {
	name, data, err := n.pipelineFile(ctx, c)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // the build will report the missing file
	}
	if err != nil {
		return nil, err
	}
	return n.parseInputs(name, data)
}

// parseInputs returns the inputs that a pipeline file declares.
func (n *node) parseInputs(name string, data []byte) ([]pipeline.Input, error) {
	file, err := pipeline.Read(name, data, pipeline.Options{IgnoreUnknownVariables: true})
	if err != nil {
		return nil, err
	}
	return file.Inputs, nil
}

// pipelineFile reads a commit's pipeline file from this node's mirror. It returns fs.ErrNotExist if there is none.
func (n *node) pipelineFile(ctx context.Context, c fsm.Commit) (name string, data []byte, err error) {
	if ctx, err = n.withGitPolicy(ctx, c.Repo); err != nil {
		return "", nil, err
	}
	for _, name := range pipeline.Paths(c.PipelinePath) {
		if data, err := n.worker.Mirrors.ReadFile(ctx, c, name); !errors.Is(err, fs.ErrNotExist) {
			return name, data, err
		}
	}
	return "", nil, fs.ErrNotExist
}
