package views

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// probe returns an error if overlays in the data directory do not work. On some file systems the kernel mounts one, but
// turns off the renaming of directories.
func probe(dataDir string) (err error) {
	r := mountRequest{Dir: filepath.Join(storeDir, "probe")}
	r.Layers = []string{filepath.Join(r.Dir, "lower")}
	dir := filepath.Join(dataDir, r.Dir)

	err = os.RemoveAll(dir)
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	for _, name := range []string{"lower/tree", upperDir, workDir} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(dir, name), 0o700))
	}
	if err != nil {
		return err
	}

	namespace, err := os.Open("/proc/thread-self/ns/mnt")
	if err != nil {
		return err
	}
	defer namespace.Close()

	return withOverlay(namespace, dataDir, r, nil, func(overlay, _ *os.File) error {
		if err := unix.Renameat(int(overlay.Fd()), "tree", int(overlay.Fd()), "moved"); err != nil {
			return fmt.Errorf("rename a directory in an overlay: %w", err)
		}
		return nil
	})
}
