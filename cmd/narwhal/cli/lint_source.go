package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/localsource"
	"github.com/codepr/narwhal/pipeline"
)

// findPipeline returns the pipeline that lint checks: the file or directory in args, or else that of the current
// directory. configured is the value of --pipeline-path.
func findPipeline(stdin io.Reader, args []string, configured string) (*pipeline.Source, error) {
	const limit = pipeline.MaxSize + 1 // the extra byte lets the parser reject an oversized file
	switch {
	case len(args) > 0 && configured != "":
		return nil, errors.New("use either FILE or --pipeline-path")
	case configured != "":
		return findIn(repoRoot("."), configured)
	case len(args) == 0:
		source, err := findIn(".", "")
		if err == nil {
			source.Tree = repoRoot(".")
		}
		return source, err
	case args[0] == "-":
		data, err := io.ReadAll(io.LimitReader(stdin, limit))
		return &pipeline.Source{Files: []pipeline.Document{{Path: "standard input", Data: data}}, Tree: repoRoot(".")}, err
	}
	name := args[0]
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return findInDirectory(name)
	}
	data, err := ReadLimited(name, limit)
	if err != nil {
		return nil, err
	}
	if dir, _ := filepath.Abs(filepath.Dir(name)); filepath.Base(dir) == pipeline.DefaultDir {
		if source, err := findIn(localsource.Dir(filepath.Dir(dir)), ""); err == nil && source.Dir != "" {
			return source, nil // its jobs can need those of the other pipelines
		}
	}
	return &pipeline.Source{Files: []pipeline.Document{{Path: name, Data: data}}, Tree: repoRoot(filepath.Dir(name))}, nil
}

// findInDirectory returns the pipeline of a repository's root, or the pipelines in one of its directories.
func findInDirectory(dir string) (*pipeline.Source, error) {
	if source, err := pipeline.Find(localsource.Dir(dir), ""); !errors.Is(err, fs.ErrNotExist) {
		return source, err
	}
	root := repoRoot(filepath.Join(dir, ".."))
	absRoot, errRoot := filepath.Abs(string(root))
	absDir, errDir := filepath.Abs(dir)
	rel, err := filepath.Rel(absRoot, absDir)
	if err = errors.Join(errRoot, errDir, err); err != nil {
		return nil, err
	}
	return findIn(root, filepath.ToSlash(rel))
}

func findIn(root localsource.Dir, configured string) (*pipeline.Source, error) {
	source, err := pipeline.Find(root, configured)
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return source, err
	case configured != "":
		return nil, fmt.Errorf("%s is not a pipeline file or a directory with .yml files", configured)
	}
	return nil, fmt.Errorf("no pipeline file (%s) in this directory or in %s/; create one with `narwhal init`",
		strings.Join(FileNames, ", "), pipeline.DefaultDir)
}

// repoRoot returns the directory that the includes of a file in dir are relative to. Outside a git checkout, that is
// the current directory if dir is a relative path below it.
func repoRoot(dir string) localsource.Dir {
	if root, ok := localsource.Root(dir); ok {
		return root
	}
	if filepath.IsLocal(dir) {
		return "."
	}
	return localsource.Dir(dir)
}
