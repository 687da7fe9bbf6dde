// Package localsource reads the files of a pipeline from the user's machine, for `narwhal lint` and `narwhal run`.
//
// Invariant: it never uses the network. Another repository is read only from a clone that the user has named.
//
// Start reading at [Dir] and [Clones].
package localsource

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/codepr/narwhal/pipeline"
)

// Dir is the pipeline.Tree of a working directory.
type Dir string

// ReadFile implements pipeline.Tree.
func (d Dir) ReadFile(path string) ([]byte, error) {
	f, err := os.Open(filepath.Join(string(d), filepath.FromSlash(path)))
	if err != nil {
		return nil, notExist(err)
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return nil, fs.ErrNotExist
	}
	return io.ReadAll(io.LimitReader(f, pipeline.MaxSize+1)) // the extra byte lets the parser reject an oversized file
}

// ReadDir implements pipeline.Tree.
func (d Dir) ReadDir(path string) (map[string]fs.FileMode, error) {
	list, err := os.ReadDir(filepath.Join(string(d), filepath.FromSlash(path)))
	if err != nil {
		return nil, notExist(err)
	}
	entries := make(map[string]fs.FileMode, len(list))
	for _, e := range list {
		entries[e.Name()] = e.Type()
	}
	return entries, nil
}

// notExist returns fs.ErrNotExist if err says that a file was used as a directory, and otherwise err.
func notExist(err error) error {
	if errors.Is(err, syscall.ENOTDIR) {
		return fs.ErrNotExist
	}
	return err
}

// Root returns the root of the git checkout that contains dir. ok is false if there is none.
func Root(dir string) (root Dir, ok bool) {
	dir, err := filepath.Abs(dir)
	for err == nil {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return Dir(dir), true
		}
		if dir == filepath.Dir(dir) {
			break
		}
		dir = filepath.Dir(dir)
	}
	return "", false
}
