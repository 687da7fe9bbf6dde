package localrun

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/localsource"
	"github.com/codepr/narwhal/pipeline"
)

// checkPipeline validates the pipeline, the workflows and the names of the inputs, so that mistakes are reported before anything
// starts. If there is no pipeline file, the plan job reports that.
func (r *localRun) checkPipeline() error {
	root, ok := localsource.Root(r.cfg.Dir)
	if !ok {
		root = localsource.Dir(r.cfg.Dir)
	}
	err := r.checkPipelineFile(root)
	if err == nil && r.wantsWorkflows(r.file != nil) {
		err = r.checkWorkflows(root)
	}
	if err == nil && r.file != nil && r.workflow == nil {
		err = checkInputNames(r.file.Inputs, r.cfg.Inputs)
	}
	return err
}

func (r *localRun) checkPipelineFile(root localsource.Dir) error {
	source, err := pipeline.Find(root, r.cfg.PipelinePath)
	if r.cfg.Simulation.Workflow != "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	source.OpenRepo = r.openRepo
	file, err := source.Read(pipeline.Options{DefaultImage: r.cfg.DefaultImage}, r.cfg.Variables)
	if err != nil {
		return err
	}
	r.file = file
	r.printWarnings(file.Warnings)
	return nil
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
