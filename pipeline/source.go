package pipeline

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/textfile"
)

// Tree provides the files of a commit or of a working directory. Paths are slash-separated and relative to its root.
// Both methods return fs.ErrNotExist if the path does not exist or has the other type.
type Tree interface {
	// ReadFile returns the content of a file. It may truncate the content after MaxSize+1 bytes.
	ReadFile(path string) ([]byte, error)
	// ReadDir returns the types of a directory's entries by name. The root is ".". A regular file has the type 0.
	ReadDir(path string) (map[string]fs.FileMode, error)
}

// RepoOpener returns the files of another repository at a tag or a commit. It returns a RepoError if the pipeline must
// not or cannot use that repository or ref.
type RepoOpener func(repo, ref string) (Tree, error)

// RepoError is a mistake in the "repo" or "ref" of an include. It is reported at the position of the include.
type RepoError string

// Error implements error.
func (e RepoError) Error() string { return string(e) }

// ErrUnknownRef is returned by a RepoOpener if the repository has no such tag or commit.
const ErrUnknownRef = RepoError(`there is no such tag; "ref" must be a tag or a full commit SHA, not a branch`)

// Document is a pipeline file.
type Document struct {
	Path string
	Data []byte
}

// Source is the pipeline of a repository before it is parsed.
type Source struct {
	// Files holds one pipeline file, or the files in Dir ordered by name.
	Files []Document
	// Dir is the directory of the files if each is a pipeline of its own, and empty otherwise.
	Dir string
	// Ignored lists the files in DefaultDir that do not run, because there is a pipeline file at the root.
	Ignored []string
	// Tree provides the included files of the repository. If it is nil, "include" is an error.
	Tree Tree
	// OpenRepo provides the included files of other repositories. If it is nil, such an include is an error.
	OpenRepo RepoOpener
}

// Name returns the path of the pipeline file or directory.
func (s *Source) Name() string {
	if s.Dir != "" {
		return s.Dir + "/"
	}
	return s.Files[0].Path
}

// Text returns the content of the pipeline file. For a directory, it returns all files, each after a line with
// DocumentHeader and its path.
func (s *Source) Text() []byte {
	if s.Dir == "" {
		return s.Files[0].Data
	}
	var text []byte
	for _, doc := range s.Files {
		text = fmt.Appendf(text, "%s%s\n%s\n", DocumentHeader, doc.Path, bytes.TrimSuffix(textfile.Decode(doc.Data), []byte("\n")))
	}
	return text
}

// Find returns the pipeline of a tree. configured is the path of a file or a directory. If it is empty, Find looks for
// FileNames and then for DefaultDir. It returns fs.ErrNotExist if there is no pipeline file.
func Find(tree Tree, configured string) (*Source, error) {
	for _, name := range Paths(configured) {
		data, err := tree.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		s := &Source{Files: []Document{{name, data}}, Tree: tree}
		if configured == "" {
			s.Ignored, _ = pipelinePaths(tree, DefaultDir) // only for a warning
		}
		return s, nil
	}
	if configured == "" {
		configured = DefaultDir
	}
	return findDir(tree, configured)
}

func findDir(tree Tree, dir string) (*Source, error) {
	paths, err := pipelinePaths(tree, dir)
	switch {
	case err != nil:
		return nil, err
	case len(paths) == 0:
		return nil, fs.ErrNotExist
	case len(paths) > maxPipelines:
		return nil, fileError(paths[maxPipelines], "%s has %d pipelines; the limit is %d", dir, len(paths), maxPipelines)
	}
	s, size := &Source{Dir: dir, Tree: tree}, 0
	for _, name := range paths {
		data, err := readRegularFile(tree, name)
		if problem, ok := errors.AsType[RepoError](err); ok {
			return nil, fileError(name, "%s", problem)
		}
		if err != nil {
			return nil, err
		}
		if size += len(data); size > maxExpanded {
			return nil, fileError(name, "%s", filesTooLarge)
		}
		s.Files = append(s.Files, Document{name, data})
	}
	return s, nil
}

func fileError(name, format string, args ...any) Errors {
	return Errors{{File: name, Line: 1, Column: 1, Message: fmt.Sprintf(format, args...)}}
}

// pipelinePaths lists the pipeline files in a directory. Names that start with "." or "_" are left for includes.
func pipelinePaths(tree Tree, dir string) ([]string, error) {
	entries, err := tree.ReadDir(dir)
	var paths []string
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if isYAMLName(name) && !entries[name].IsDir() && name[0] != '.' && name[0] != '_' {
			paths = append(paths, path.Join(dir, name))
		}
	}
	return paths, err
}

func isYAMLName(name string) bool {
	return strings.HasSuffix(name, ".yml") || strings.HasSuffix(name, ".yaml")
}

// readRegularFile reads a file without following symbolic links. It returns a RepoError if the path is not valid.
func readRegularFile(tree Tree, name string) ([]byte, error) {
	if strings.ContainsFunc(name, isControl) {
		return nil, RepoError("the path has a control character; rename the file")
	}
	dir := "."
	for part := range strings.SplitSeq(name, "/") {
		entries, err := tree.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		mode, exists := entries[part]
		switch dir = path.Join(dir, part); {
		case !exists:
			return nil, missingEntry(dir, entries)
		case mode&fs.ModeSymlink != 0:
			return nil, RepoError(quote(dir) + " is a symbolic link; use the path of its target")
		case dir == name && !mode.IsRegular():
			return nil, RepoError(quote(dir) + " is not a file")
		case dir != name && !mode.IsDir():
			return nil, RepoError(quote(dir) + " is not a directory of this repository")
		}
	}
	return tree.ReadFile(name)
}

func missingEntry(name string, siblings map[string]fs.FileMode) RepoError {
	names := slices.Sorted(maps.Keys(siblings))
	if s := suggest(path.Base(name), names[:min(len(names), maxSuggested)]); s != "" {
		return RepoError(fmt.Sprintf("%s does not exist: did you mean %s?", quote(name), quote(path.Join(path.Dir(name), s))))
	}
	return RepoError(quote(name) + " does not exist; paths are relative to the repository's root")
}

// errRemoteInclude stops Source.Inputs from reading other repositories.
var errRemoteInclude = errors.New("the pipeline includes a file of another repository")

// Inputs returns the inputs that the pipeline declares. It reads no other repository, and needs no operator's
// variables. It returns Errors if it finds the pipeline to be invalid.
func (s *Source) Inputs() ([]Input, error) {
	local := *s
	local.OpenRepo = func(string, string) (Tree, error) { return nil, errRemoteInclude }
	f, err := local.Read(Options{IgnoreUnknownVariables: true}, nil)
	if err == nil {
		return f.Inputs, nil
	}
	if !errors.Is(err, errRemoteInclude) {
		return nil, err
	}
	l := newLoader(s)
	var inputs []Input
	for _, doc := range s.Files {
		if root := l.parse(&sourceFile{name: doc.Path, data: doc.Data}); root != nil {
			inputs = l.mergeInputs(inputs, l.declaredInputs(root), root)
		}
	}
	if errs := l.report(); len(errs) > 0 {
		return nil, errs
	}
	return inputs, nil
}
