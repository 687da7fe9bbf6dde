package archive

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
)

// link creates a symbolic or hard link, replacing any existing file.
func (u *unpacker) link(l deferredEntry) error {
	root := l.at.root
	if _, err := root.Lstat(l.rel); err == nil {
		if err := root.Remove(l.rel); err != nil { // fails for a non-empty directory
			return err
		}
	}
	if l.Mode&fs.ModeSymlink == 0 {
		return u.hardLink(l)
	}
	if !u.opts.OutsideLinks && escapes(l.rel, l.Link) {
		return fmt.Errorf("%w: link target %q is outside the destination", ErrUnsafe, l.Link)
	}
	if err := root.Symlink(l.Link, l.rel); err != nil {
		return err
	}
	if u.opts.OutsideLinks {
		return nil
	}
	// The target can still escape through other links. Stat detects that, because os.Root refuses to leave its
	// directory.
	if _, err := root.Stat(l.rel); err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ELOOP) {
		return nil
	}
	return errors.Join(fmt.Errorf("%w: link target %q is outside the destination", ErrUnsafe, l.Link), root.Remove(l.rel))
}

func escapes(rel, target string) bool {
	joined := path.Join(path.Dir(rel), target)
	return path.IsAbs(target) || joined == ".." || strings.HasPrefix(joined, "../")
}

// hardLink creates a hard link to a regular file from this archive.
func (u *unpacker) hardLink(l deferredEntry) error {
	from, err := u.locate(strings.TrimSuffix(l.Link, "/"))
	if err != nil {
		return err
	}
	if mode, ok := u.seen[from.at.entryName(from.rel)]; !ok || !mode.IsRegular() {
		return fmt.Errorf("%w: hard link target %q is not an earlier file in the archive", ErrUnsafe, l.Link)
	}
	if from.at == l.at {
		return l.at.root.Link(from.rel, l.rel)
	}
	return copyFile(from, l)
}

// copyFile replaces a hard link between two destinations, which may be on different file systems.
func copyFile(from destPath, to deferredEntry) (err error) {
	in, err := from.at.root.Open(from.rel)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	out, err := to.at.root.OpenFile(to.rel, os.O_WRONLY|os.O_CREATE|os.O_EXCL, to.Mode|0o200)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	if err = errors.Join(err, out.Chmod(to.Mode), out.Close()); err != nil {
		return err
	}
	return to.at.root.Chtimes(to.rel, to.ModTime, to.ModTime)
}

// setDirAttrs restores a directory's mode and modification time. An existing directory owned by another user is left
// unchanged.
func (l deferredEntry) setDirAttrs() error {
	err := l.at.root.Chmod(l.rel, l.Mode&modeBits)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	return l.at.root.Chtimes(l.rel, l.ModTime, l.ModTime)
}
