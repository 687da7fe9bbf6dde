package supervise

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// openFolders lets anybody remove what lies in the task's folder, where it says so: that
// takes no more than to write to the folders. Those that this process may not change are
// its who made the workspace.
func makeRemovable(t *Task) error {
	if !t.Open {
		return nil
	}
	uid := os.Geteuid()
	return filepath.WalkDir(t.Dir, func(path string, entry fs.DirEntry, err error) error {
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
