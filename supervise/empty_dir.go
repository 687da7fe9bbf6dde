package supervise

import (
	"errors"
	"os"
	"path/filepath"
)

// EmptyDir deletes the contents of dir, which may be a mount point. It follows no links.
func EmptyDir(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
	}
	return err
}
