package localrun

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// checkPipeline validates the pipeline file and the names of the inputs, so that mistakes are reported before anything
// starts. If the directory has no pipeline file, for example because it is below the checkout's root, validation is
// left to the plan job.
func (r *localRun) checkPipeline() error {
	for _, name := range pipeline.FileNames() {
		data, err := readPipelineFile(filepath.Join(r.cfg.Dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		file, err := pipeline.ReadWithVariables(name, data, pipeline.Options{DefaultImage: r.cfg.DefaultImage}, r.cfg.Variables)
		if err != nil {
			return err
		}
		r.printWarnings(file.Warnings)
		return checkInputNames(file.Inputs, r.cfg.Inputs)
	}
	return nil
}

// readPipelineFile reads at most one byte more than the size limit, which is enough for pipeline.Read to reject the file.
func readPipelineFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.LimitReader(f, pipeline.MaxSize+1))
}

// printWarnings prints the pipeline file's warnings once: from checkPipeline if it finds the file, or else from the plan.
func (r *localRun) printWarnings(warnings pipeline.Errors) {
	if r.warned {
		return
	}
	r.warned = true
	for _, w := range warnings {
		r.out.Notef("%s", w.Warning())
	}
}

// UnknownInputError reports an input that the pipeline file does not declare.
type UnknownInputError struct {
	Name     string
	Declared []string
}

// Error implements error.
func (e *UnknownInputError) Error() string {
	if len(e.Declared) == 0 {
		return fmt.Sprintf("--input %s: the pipeline declares no inputs", e.Name)
	}
	return fmt.Sprintf("--input %s: unknown input; valid inputs: %s", e.Name, strings.Join(e.Declared, ", "))
}

func checkInputNames(declared []pipeline.Input, given map[string]string) error {
	var names []string
	for _, in := range declared {
		names = append(names, in.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(names, name) {
			return &UnknownInputError{name, names}
		}
	}
	return nil
}
