package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
)

// link creates a symbolic or hard link, replacing any existing file.
func (u *unpacker) link(e deferredEntry) error {
	symbolic := e.Mode&fs.ModeSymlink != 0
	if symbolic && !u.opts.OutsideLinks && escapes(e.rel, e.Link) {
		return u.rejectLink(e)
	}
	root := e.anchor.root
	if _, err := root.Lstat(e.rel); err == nil {
		if err := root.Remove(e.rel); err != nil { // fails for a non-empty directory
			return err
		}
	}
	if !symbolic {
		return u.hardLink(e)
	}
	err := root.Symlink(e.Link, e.rel)
	if err == nil {
		u.symlinks = append(u.symlinks, e)
	}
	return err
}

// removeOutsideLinks deletes the links that leave the destination through other links. That is known only once all
// links exist.
func (u *unpacker) removeOutsideLinks() (err error) {
	if u.opts.OutsideLinks {
		return nil
	}
	for _, e := range u.symlinks {
		if e.leadsOutside() {
			err = errors.Join(cmp.Or(err, u.rejectLink(e)), e.anchor.root.Remove(e.rel))
		}
	}
	return err
}

// rejectLink handles a link that leaves the destination.
func (u *unpacker) rejectLink(e deferredEntry) error {
	if !u.opts.SkipOutsideLinks {
		return fmt.Errorf("%w: link target %q is outside the destination", ErrUnsafe, e.Link)
	}
	u.summary.Files--
	u.summary.Skipped = append(u.summary.Skipped, e.Path)
	return nil
}

// leadsOutside reports whether an existing link resolves to a path outside its anchor.
func (d destPath) leadsOutside() bool {
	switch _, err := d.anchor.root.Stat(d.rel); {
	case err == nil, errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return false
	case errors.Is(err, syscall.ELOOP), errors.Is(err, syscall.ENAMETOOLONG): // os.Root follows fewer links than the kernel
		resolved, err := d.anchor.resolve(d.rel)
		return err == nil && !filepath.IsLocal(resolved)
	}
	return true // os.Root refuses to leave its directory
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
	err := e.chmodDir(e.Mode & modeBits)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	return e.anchor.root.Chtimes(e.rel, e.ModTime, e.ModTime)
}

// chmodDir also works without /proc, which os.Root needs unless the system call fchmodat2 is available.
func (d destPath) chmodDir(mode fs.FileMode) error {
	err := d.anchor.root.Chmod(d.rel, mode)
	if !errors.Is(err, errors.ErrUnsupported) {
		return err
	}

	dir, err := d.anchor.root.Open(d.rel)
	if err != nil {
		return err
	}
	return errors.Join(dir.Chmod(mode), dir.Close())
}
