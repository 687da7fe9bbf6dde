// Package filetree copies and moves the contents of directories.
//
// Invariant: it follows no symbolic link below the directories that it is given. Start reading at Copy.
package filetree

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// Copy copies a file, a symbolic link or a directory to a path that does not exist. Entries keep their permissions and
// modification times. A file system with reflinks shares their blocks.
func Copy(from, to string) error {
	info, err := os.Lstat(from)
	switch {
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(from)
		if err != nil {
			return err
		}
		times := slices.Repeat([]unix.Timespec{unix.NsecToTimespec(info.ModTime().UnixNano())}, 2)
		return errors.Join(os.Symlink(target, to), unix.UtimesNanoAt(unix.AT_FDCWD, to, times, unix.AT_SYMLINK_NOFOLLOW))
	case !info.IsDir():
		return copyFile(from, to, info)
	}
	entries, err := os.ReadDir(from)
	if err == nil {
		err = os.Mkdir(to, 0o700)
	}
	for i := 0; i < len(entries) && err == nil; i++ {
		err = Copy(filepath.Join(from, entries[i].Name()), filepath.Join(to, entries[i].Name()))
	}
	if err != nil {
		return err
	}
	return errors.Join(os.Chtimes(to, info.ModTime(), info.ModTime()), os.Chmod(to, info.Mode().Perm()))
}

func copyFile(from, to string, info fs.FileInfo) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // opened read-only
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	if err = errors.Join(err, out.Chmod(info.Mode().Perm()), out.Close()); err != nil {
		return err
	}
	return os.Chtimes(to, info.ModTime(), info.ModTime())
}

// Move moves the entries of the directory from into the directory to. It merges directories, and replaces other entries
// that have the same name. It copies an entry that cannot be renamed, such as one on another mount.
func Move(from, to string) error {
	entries, err := os.ReadDir(from)
	for i := 0; i < len(entries) && err == nil; i++ {
		err = moveEntry(filepath.Join(from, entries[i].Name()), filepath.Join(to, entries[i].Name()), entries[i].IsDir())
	}
	return err
}

// MoveFile moves a file to another path, also on another file system.
func MoveFile(from, to string) error { return moveEntry(from, to, false) }

func moveEntry(from, to string, isDir bool) error {
	if old, err := os.Lstat(to); err == nil && old.IsDir() && isDir {
		return Move(from, to)
	}
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if os.Rename(from, to) == nil {
		return nil
	}
	return Copy(from, to)
}
