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
func (u *unpacker) link(e deferredEntry) error {
	root := e.anchor.root
	if _, err := root.Lstat(e.rel); err == nil {
		if err := root.Remove(e.rel); err != nil { // fails for a non-empty directory
			return err
		}
	}
	if e.Mode&fs.ModeSymlink == 0 {
		return u.hardLink(e)
	}
	if !u.opts.OutsideLinks && escapes(e.rel, e.Link) {
		return fmt.Errorf("%w: link target %q is outside the destination", ErrUnsafe, e.Link)
	}
	if err := root.Symlink(e.Link, e.rel); err != nil {
		return err
	}
	if u.opts.OutsideLinks {
		return nil
	}
	// The target can still escape through other links. Stat detects that, because os.Root refuses to leave its
	// directory.
	if _, err := root.Stat(e.rel); err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ELOOP) {
		return nil
	}
	return errors.Join(fmt.Errorf("%w: link target %q is outside the destination", ErrUnsafe, e.Link), root.Remove(e.rel))
}

func escapes(rel, target string) bool {
	joined := path.Join(path.Dir(rel), target)
	return path.IsAbs(target) || joined == ".." || strings.HasPrefix(joined, "../")
}

// hardLink creates a hard link to a regular file from this archive.
func (u *unpacker) hardLink(e deferredEntry) error {
	from, err := u.locate(strings.TrimSuffix(e.Link, "/"))
	if err != nil {
		return err
	}
	if mode, ok := u.seen[from.anchor.entryName(from.rel)]; !ok || !mode.IsRegular() {
		return fmt.Errorf("%w: hard link target %q is not an earlier file in the archive", ErrUnsafe, e.Link)
	}
	if from.anchor == e.anchor {
		return e.anchor.root.Link(from.rel, e.rel)
	}
	return copyFile(from, e)
}

// copyFile copies a file instead of hard-linking it. It is used between two destinations, which may be on different
// file systems.
func copyFile(from destPath, to deferredEntry) (err error) {
	in, err := from.anchor.root.Open(from.rel)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	out, err := to.anchor.root.OpenFile(to.rel, os.O_WRONLY|os.O_CREATE|os.O_EXCL, to.Mode|0o200)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	if err = errors.Join(err, out.Chmod(to.Mode), out.Close()); err != nil {
		return err
	}
	return to.anchor.root.Chtimes(to.rel, to.ModTime, to.ModTime)
}

// setDirAttrs restores a directory's mode and modification time. An existing directory owned by another user is left
// unchanged.
func (e deferredEntry) setDirAttrs() error {
	err := e.anchor.root.Chmod(e.rel, e.Mode&modeBits)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	return e.anchor.root.Chtimes(e.rel, e.ModTime, e.ModTime)
}
