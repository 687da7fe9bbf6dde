package nativecheckout

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// BuildContext returns the directory with the files of the build's commit, for image builds. dir has the staged checkouts.
// As in BuildKit's git context, the result has no .git.
func BuildContext(dir string) (string, error) {
	list, err := readList(dir)
	i := slices.IndexFunc(list, func(s Staged) bool { return s.Context })
	switch {
	case err != nil:
		return "", fmt.Errorf("read the list of staged checkouts: %w", err)
	case i < 0:
		return "", errors.New(`the job's plan has no copy of the commit; check out the repository, and add "context: ."`)
	case list[i].Error != "":
		return "", errors.New("the node could not check out the commit: " + list[i].Error)
	}
	root := filepath.Join(dir, list[i].Dir)
	return root, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() != ".git" {
			return err
		}
		if err = os.RemoveAll(path); err == nil && entry.IsDir() {
			return fs.SkipDir
		}
		return err
	})
}
