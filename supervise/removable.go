package supervise

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// makeRemovable lets any user delete the contents of the workspace, if Task.Open is set. Deleting a file needs only
// write permission on its directory, so only directories are changed. Directories that this process may not change
// are skipped; they belong to the user who created the workspace.
func makeRemovable(t *Task) error {
	if !t.Open {
		return nil
	}
	if t.Runtime != nil {
		return errors.Join(openDirectories(t.Dir), openDirectories(t.Runtime.Root))
	}
	return openDirectories(t.root())
}

func openDirectories(root string) error {
	uid := os.Geteuid()
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && uid != 0 && int(stat.Uid) != uid {
			return nil
		}
		return os.Chmod(path, 0o777)
	})
}
