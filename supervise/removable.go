package supervise

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/codepr/narwhal/internal/job/views"
)

// makeRemovable lets any user delete the contents of the workspace, if Task.Open is set. Deleting a file needs only
// write permission on its directory, so only directories are changed. Directories that this process may not change
// are skipped; they belong to the user who created the workspace.
func makeRemovable(t *Task, overlay *views.Restorer) (err error) {
	if !t.Open {
		return nil
	}

	if t.Runtime != nil {
		err = openDirectories(t.Runtime.Root)
	}
	if overlay.Covers(t.root()) {
		return err
	}
	return errors.Join(err, openDirectories(t.root()))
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
