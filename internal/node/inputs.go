package main

import (
	"context"
	"errors"
	"io/fs"

	"github.com/codepr/narwhal/cmd/narwhal/cli"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// declaredInputs reads what a commit's file declares, where this node has the commit; nil on
// a witness.
func (n *node) declaredInputs() func(context.Context, fsm.Commit) ([]pipeline.Input, error) {
	if n.runner == nil {
		return nil
	}
	return func(ctx context.Context, c fsm.Commit) ([]pipeline.Input, error) {
		for _, name := range cli.FileNames {
			data, err := n.runner.mirrors.ReadFile(ctx, c, name)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return nil, err
			}
			file, err := pipeline.Read(name, data, pipeline.Options{DefaultImage: n.cfg.defaultImage})
			if err != nil {
				return nil, err
			}
			return file.Inputs, nil
		}
		return nil, nil // the build says that there is no file
	}
}
