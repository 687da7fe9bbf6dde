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
	for _, name := range pipeline.FileNames() {
		data, err := n.worker.Mirrors.ReadFile(ctx, c, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		file, err := pipeline.Read(name, data, pipeline.Options{DefaultImage: n.cfg.Worker.DefaultImage})
		if err != nil {
			return nil, err
		}
		return file.Inputs, nil
	}
	return nil, nil // the build will report the missing file
}
