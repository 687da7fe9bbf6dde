package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/localsource"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/lint"
	"github.com/codepr/narwhal/pipeline"
)

// workflowFiles is the input of lint if it is not a pipeline.
type workflowFiles struct {
	kind   lint.Kind
	root   string          // the repository's directory
	source pipeline.Source // its paths are relative to root
	// name is the user's name for the only file, if the user has named one.
	name string
}

// findWorkflows returns the workflows or the action that lint checks, or nil. source is the result of findPipeline,
// which reads any single file and any directory of YAML files. It is nil if there is none.
func findWorkflows(args []string, source *pipeline.Source) (*workflowFiles, error) {
	name := "."
	if len(args) > 0 {
		name = args[0]
	}
	if info, err := os.Stat(name); name != "-" && err == nil && info.IsDir() {
		return workflowsIn(name)
	}
	if source == nil || source.Dir != "" {
		return nil, nil
	}
	return workflowFile(name, source.Files[0])
}

// workflowFile returns nil if the file is a pipeline.
func workflowFile(name string, file pipeline.Document) (*workflowFiles, error) {
	files := &workflowFiles{root: string(repoRoot(filepath.Dir(name))), name: file.Path}
	if name == "-" {
		files.kind = lint.Detect("", file.Data)
	} else {
		abs, err := filepath.Abs(name)
		if err != nil {
			return nil, err
		}
		files.kind = lint.Detect(filepath.ToSlash(abs), file.Data)
		if root, ok := lint.Root(filepath.ToSlash(filepath.Dir(abs))); ok {
			files.root = filepath.FromSlash(root)
		}
		root, _ := filepath.Abs(files.root) // it fails only if the call above does
		if rel, err := filepath.Rel(root, abs); err == nil {
			file.Path = filepath.ToSlash(rel)
		}
	}
	if files.kind == lint.Pipeline {
		return nil, nil
	}
	files.source.Files = []pipeline.Document{file}
	return files, nil
}

// workflowsIn returns the content of a directory of workflows. For a directory without a pipeline, it returns the
// workflows of that repository, or else its action.
func workflowsIn(dir string) (*workflowFiles, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	var paths []string
	root, ok := lint.Root(filepath.ToSlash(abs))
	if ok {
		paths, err = workflow.List(localsource.Dir(root), filepath.ToSlash(abs)[len(root):])
	} else if _, missing := pipeline.Find(localsource.Dir(dir), ""); errors.Is(missing, fs.ErrNotExist) {
		root = dir
		if paths, err = workflow.Find(localsource.Dir(dir), ""); err == nil && paths == nil {
			return actionIn(dir)
		}
	}
	if err != nil || paths == nil {
		return nil, err
	}
	files := &workflowFiles{kind: lint.Workflow, root: root, source: pipeline.Source{Dir: path.Dir(paths[0])}}
	for _, name := range paths {
		data, err := localsource.Dir(root).ReadFile(name)
		if err != nil {
			return nil, err
		}
		files.source.Files = append(files.source.Files, pipeline.Document{Path: name, Data: data})
	}
	return files, nil
}

func actionIn(dir string) (*workflowFiles, error) {
	for _, base := range lint.ActionFiles {
		if data, err := localsource.Dir(dir).ReadFile(base); err == nil {
			name := filepath.Join(dir, base)
			return workflowFile(name, pipeline.Document{Path: name, Data: data})
		}
	}
	return nil, nil
}

// findSeveralWorkflows is findWorkflows for each of several names, none of which may be a pipeline.
func findSeveralWorkflows(stdin io.Reader, names []string) (all []*workflowFiles, err error) {
	for _, name := range names {
		source, readErr := findPipeline(stdin, []string{name}, "")
		files, err := findWorkflows([]string{name}, source)
		if files == nil {
			return nil, cmp.Or(err, readErr, fmt.Errorf("%s is not a workflow or an action; check it by itself", name))
		}
		all = append(all, files)
	}
	return all, nil
}

// appendFindings appends errors or warnings with the user's names for their files. It omits those that the list has,
// because several workflows can use the same action.
func (f *workflowFiles) appendFindings(list, found pipeline.Errors) pipeline.Errors {
	for _, e := range found {
		e.File = f.display(e.File)
		if !slices.Contains(list, e) {
			list = append(list, e)
		}
	}
	return list
}

// lintWorkflows checks the files and prints the result in the format that the flags select.
func lintWorkflows(cmd *cobra.Command, all []*workflowFiles, values lint.Settings, asJSON, expand bool) error {
	var errs, warnings pipeline.Errors
	for _, f := range all {
		moreErrs, moreWarnings, err := lint.Check(localsource.Dir(f.root), f.kind, f.source.Files, values)
		if err != nil {
			return exit.Error{Code: exit.Usage, Err: err}
		}
		errs, warnings = f.appendFindings(errs, moreErrs), f.appendFindings(warnings, moreWarnings)
	}
	out := cmd.OutOrStdout()
	if expand {
		out = cmd.ErrOrStderr()
	}
	switch err := printFindings(out, errs, warnings, asJSON); {
	case err != nil:
		return err
	case len(errs) > 0:
		return exit.Error{Code: exit.Failed}
	case expand: // a workflow has no includes or templates
		_, err = cmd.OutOrStdout().Write(all[0].source.Text())
		return err
	case !asJSON:
		printValid(cmd.ErrOrStderr(), describeWorkflows(all), len(warnings))
	}
	return nil
}

// describeWorkflows returns the subject of the message about valid files.
func describeWorkflows(all []*workflowFiles) string {
	files := 0
	for _, f := range all {
		files += len(f.source.Files)
	}
	if f := all[0]; len(all) == 1 {
		return cmp.Or(f.name, f.display(f.source.Dir)+"/")
	}
	return fmt.Sprintf("each of the %d files", files)
}

// display returns a path of the repository as the user can open it.
func (f *workflowFiles) display(name string) string {
	if f.name != "" && name == f.source.Files[0].Path {
		return f.name
	}
	name = filepath.Join(f.root, filepath.FromSlash(name))
	if dir, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(dir, name); err == nil && filepath.IsLocal(rel) {
			return rel
		}
	}
	return name
}
