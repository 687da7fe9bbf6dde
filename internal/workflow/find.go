package workflow

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/codepr/narwhal/pipeline"
)

// maxFiles limits the workflows of a repository.
const maxFiles = 500

// Directories returns the places of a repository's workflows, in order of precedence. forge is the kind of the
// repository's forge, such as "github", or empty.
func Directories(forge string) []string {
	if forge == "github" {
		return []string{".github/workflows"}
	}
	return []string{".forgejo/workflows", ".gitea/workflows", ".github/workflows"}
}

// Find returns the sorted paths of the workflows in the first of Directories that exists. There may be none.
func Find(tree pipeline.Tree, forge string) (paths []string, err error) {
	for _, dir := range Directories(forge) {
		if paths, err := List(tree, dir); !errors.Is(err, fs.ErrNotExist) {
			return paths, err
		}
	}
	return nil, nil
}

// List returns the sorted paths of the workflows in a directory.
func List(tree pipeline.Tree, dir string) (paths []string, err error) {
	entries, err := tree.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if ext := path.Ext(name); (ext == ".yml" || ext == ".yaml") && !entries[name].IsDir() {
			paths = append(paths, path.Join(dir, name))
		}
	}
	if len(paths) > maxFiles {
		return nil, pipeline.Errors{{File: paths[maxFiles], Line: 1, Column: 1,
			Message: fmt.Sprintf("%s has %d workflows; the limit is %d", dir, len(paths), maxFiles)}}
	}
	return paths, nil
}
