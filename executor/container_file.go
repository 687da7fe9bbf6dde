package executor

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"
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
	copied, err := d.api.CopyFromContainer(ctx, id, client.CopyFromContainerOptions{SourcePath: file})
	if err == nil && copied.Stat.Mode&fs.ModeSymlink != 0 {
		_ = copied.Content.Close()
		file = copied.Stat.LinkTarget // the engine has resolved all links
		copied, err = d.api.CopyFromContainer(ctx, id, client.CopyFromContainerOptions{SourcePath: file})
	}

	archive, stat := copied.Content, copied.Stat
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
