// Package atomicfile replaces files durably. After a crash or power loss the path holds either the complete old contents
// or the complete new contents, and the new contents once the call has returned.
//
// The temporary file is always path+".new", so a crash leaves at most one behind and the next write reuses it. Callers
// must not write one path concurrently.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
)

// Write replaces the file at path with data. The new file has mode 0600.
func Write(path string, data []byte) error {
	f, err := writeTemporary(path, data)
	if err != nil {
		return err
	}
	if err = f.Close(); err == nil { // Windows cannot rename an open file
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return SyncDir(filepath.Dir(path))
}

// Replace is like Write, but returns the new file open for further writes. The file is nil if the old one is still in
// place. If only the directory sync failed, Replace returns both the file and the error. It does not work on Windows.
func Replace(path string, data []byte) (*os.File, error) {
	f, err := writeTemporary(path, data)
	if err != nil {
		return nil, err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return f, SyncDir(filepath.Dir(path))
}

// writeTemporary writes and syncs the temporary file for path, and returns it open.
func writeTemporary(path string, data []byte) (*os.File, error) {
	f, err := os.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if _, err = f.Write(data); err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return f, nil
}

// SyncDir makes the creation, renaming and removal of dir's entries durable. It does nothing on Windows, which cannot
// sync a directory.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
