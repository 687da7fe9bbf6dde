package imagebuild

// This file copies a build's context. Buildah opens a bind-mounted file for writing, and the workspace is read-only.

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"
)

// mountsFileOf reports whether an instruction may mount a single file of the context.
func (f dockerfile) mountsFileOf(contextDir string) bool {
	return slices.ContainsFunc(f.mounts, func(m mount) bool {
		info, err := os.Stat(path.Join(contextDir, path.Clean("/"+m.source))) // fails if the source has a variable
		return m.mayBind() && m.from == "" && (err != nil || !info.IsDir())
	})
}

// copyContext replaces the directory target with a copy of a directory in the workspace. Other steps can change the
// workspace meanwhile, so it follows no link out of it.
func copyContext(ctx context.Context, workspace, contextDir, target string) error {
	root, err := os.OpenRoot(workspace)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	from, err := root.OpenRoot(contextDir)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	if err := errors.Join(os.RemoveAll(target), os.MkdirAll(target, 0o755)); err != nil {
		return err
	}
	to, err := os.OpenRoot(target)
	if err != nil {
		return err
	}
	defer func() { _ = to.Close() }()
	if err := copyTree(ctx, from, to, "."); err != nil {
		return err
	}
	return copyLinkedIgnoreFiles(root, contextDir, to)
}

// copyLinkedIgnoreFiles replaces an ignore file that is a link to a file outside the context with that file. The link
// is broken in the copy, so buildah would ignore nothing.
func copyLinkedIgnoreFiles(workspace *os.Root, contextDir string, to *os.Root) error {
	for _, name := range []string{".containerignore", ".dockerignore"} {
		source := path.Join(contextDir, name)
		_, sourceErr := workspace.Stat(source)
		if _, err := to.Stat(name); err == nil || sourceErr != nil {
			continue
		}
		if err := to.RemoveAll(name); err != nil {
			return err
		}
		if err := copyFile(workspace, source, to, name); err != nil {
			return err
		}
	}
	return nil
}

// copyTree copies an entry and everything below it. It omits entries that are deleted meanwhile. fs.WalkDir would
// reject a directory whose name is not UTF-8.
func copyTree(ctx context.Context, from, to *os.Root, name string) error {
	var children []string
	info, err := from.Lstat(name)
	if err == nil {
		err = copyEntry(from, to, name, info)
	}
	if err == nil && info.IsDir() {
		children, err = readNames(from, name)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, child := range children {
		if err := copyTree(ctx, from, to, path.Join(name, child)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func readNames(root *os.Root, name string) ([]string, error) {
	dir, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }()
	return dir.Readdirnames(0)
}

// copyEntry copies a file, a link or a directory without its entries. It omits other kinds, such as sockets.
func copyEntry(from, to *os.Root, name string, info fs.FileInfo) error {
	var err error
	switch info.Mode().Type() {
	case fs.ModeSymlink:
		target, err := from.Readlink(name)
		if err != nil {
			return err
		}
		return to.Symlink(target, name)
	case fs.ModeDir:
		err = to.MkdirAll(name, 0o755)
	case 0:
		err = copyFile(from, name, to, name)
	default:
		return nil
	}
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok {
		_ = to.Lchown(name, int(owner.Uid), int(owner.Gid)) // a user namespace may lack the owner
	}
	return errors.Join(to.Chmod(name, info.Mode()), to.Chtimes(name, info.ModTime(), info.ModTime()))
}

func copyFile(from *os.Root, fromName string, to *os.Root, toName string) error {
	source, err := onlyRegular(from.OpenFile(fromName, os.O_RDONLY|syscall.O_NONBLOCK, 0))
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }()
	target, err := to.Create(toName)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}
