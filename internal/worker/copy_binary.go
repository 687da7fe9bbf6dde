package worker

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// CopyBinary copies the narwhal executable into the data directory, and returns the path of the copy. If a node runs
// in a container, the host's Docker engine can mount the copy, but not the original.
func CopyBinary(binary, dataDir string) (string, error) {
	path := filepath.Join(dataDir, "bin", "narwhal")
	if sameContents(binary, path) { // a restart must work on a full disk
		return path, nil
	}
	if err := replaceExecutable(path, binary); err != nil {
		return "", fmt.Errorf("--copy-binary: %w", err)
	}
	return path, nil
}

// replaceExecutable renames a copy of source to path. Running jobs keep the file that they have mounted.
func replaceExecutable(path, source string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	tmp, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	// Every user of a job's image must be able to run the copy, whatever the umask.
	if err = errors.Join(copyFile(tmp, source), tmp.Chmod(0o755), tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return nil
}

// sameContents reports whether both files can be read and are equal.
func sameContents(a, b string) bool {
	sumA, sumB := sha256.New(), sha256.New()
	return copyFile(sumB, b) == nil && copyFile(sumA, a) == nil && bytes.Equal(sumA.Sum(nil), sumB.Sum(nil))
}

func copyFile(to io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, f)
	return errors.Join(err, f.Close())
}
