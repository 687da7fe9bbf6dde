package executor

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/containerd/errdefs"
)

// containerFile is an open regular file of a container.
type containerFile struct {
	io.Reader
	io.Closer
	path string // after resolving a symbolic link
	size int64
}

// openContainerFile opens a file of a container, and follows a symbolic link. It returns fs.ErrNotExist if there is no
// regular file. It sets the result's path also then.
func (d *Docker) openContainerFile(ctx context.Context, id, file string) (containerFile, error) {
	archive, stat, err := d.api.CopyFromContainer(ctx, id, file)
	if err == nil && stat.Mode&fs.ModeSymlink != 0 {
		_ = archive.Close()
		file = stat.LinkTarget // the engine has resolved all links
		archive, stat, err = d.api.CopyFromContainer(ctx, id, file)
	}
	entries := tar.NewReader(archive)
	switch {
	case errdefs.IsNotFound(err):
		err = fs.ErrNotExist
	case err != nil:
	case !stat.Mode.IsRegular():
		err = errors.Join(fs.ErrNotExist, archive.Close())
	default:
		if _, err = entries.Next(); err == nil {
			return containerFile{entries, archive, file, stat.Size}, nil
		}
		_ = archive.Close()
	}
	return containerFile{path: file}, fmt.Errorf("read %s: %w", file, err)
}
