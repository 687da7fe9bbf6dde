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
)

// Write replaces the file at path with data. The new file has mode 0600.
func Write(path string, data []byte) error {
	f, err := Replace(path, data)
	if f != nil {
		err = errors.Join(err, f.Close())
	}
	return err
}

// Replace is like Write, but returns the new file open for further writes. The file is nil if the old one is still in
// place. If only the directory sync failed, Replace returns both the file and the error.
func Replace(path string, data []byte) (*os.File, error) {
	tmp := path + ".new"
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(tmp))
	}
	return f, SyncDir(filepath.Dir(path))
}

// SyncDir makes the creation, renaming and removal of dir's entries durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
