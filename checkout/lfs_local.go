package checkout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// localCheckout is the checkout on this host that a commit was pushed from. A bundle has only the pointers to LFS
// files, so their contents are copied from here.
type localCheckout struct {
	dir string
	to  *os.Root // the workspace; symbolic links in the commit cannot redirect a write
}

// copyLFS replaces the LFS pointers in the workspace with the files from the local checkout.
func (w *workspace) copyLFS(ctx context.Context) (err error) {
	names, err := w.lfsFiles(ctx)
	if err != nil {
		return err
	}
	to, err := os.OpenRoot(w.dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	local := localCheckout{dir: w.localDir, to: to}
	for _, name := range names {
		if err := local.copy(name); err != nil {
			return fmt.Errorf("clone.lfs: %w", err)
		}
	}
	return nil
}

// copy copies one file or symbolic link. If the source no longer exists, the workspace keeps the committed version.
func (c localCheckout) copy(name string) error {
	from := filepath.Join(c.dir, name)
	info, err := os.Lstat(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := c.to.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	if err := c.to.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if info.Mode().Type() == fs.ModeSymlink {
		target, err := os.Readlink(from)
		if err != nil {
			return err
		}
		return c.to.Symlink(target, name)
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // opened read-only
	out, err := c.to.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644|info.Mode().Perm()&0o111)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
