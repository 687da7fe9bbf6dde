package nativedocker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// Layers keeps the layer caches of a job's builder. Each is a directory in Dir.
type Layers struct {
	Dir    string
	Node   *channel.Client
	Limit  int64 // the maximum size of an archive in bytes; 0 means no limit
	Printf func(format string, args ...any)

	restored []string
}

// Prepare creates the directory of a cache. With keep, it restores the layers of an earlier job, and save stores them if
// the build has changed any. Problems are logged, because a build works without them.
func (l *Layers) Prepare(ctx context.Context, name string, keep bool) (save func()) {
	dir := filepath.Join(l.Dir, name)
	// The node may be another user than the builder, and must be able to delete the files.
	if err := errors.Join(os.MkdirAll(dir, 0o777), os.Chmod(dir, 0o777)); err != nil {
		l.Printf("cannot create the layer cache: %v", err)
	}
	if !keep {
		return func() {}
	}
	request := channel.Request{Op: channel.RestoreCache, Layers: true, Key: name}
	if !slices.Contains(l.restored, name) {
		l.restored = append(l.restored, name)
		if err := l.restore(ctx, request, dir); err != nil {
			l.Printf("cannot restore the layer cache: %v", err)
		}
	}
	return func() {
		err := os.Remove(filepath.Join(dir, imagebuild.ChangedFile))
		if err == nil {
			_, err = l.Node.SaveFiles(ctx, request, l.Limit, archive.PackOptions{
				Root: dir, Paths: []string{"blob-*", "manifest-*"},
			})
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.Printf("cannot save the layer cache: %v", err)
		}
	}
}

func (l *Layers) restore(ctx context.Context, request channel.Request, dir string) error {
	response, err := l.Node.Lookup(ctx, request)
	if err != nil || !response.Found {
		return err
	}
	f, err := os.Open(filepath.Join(l.Node.In, response.File))
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := archive.Unpack(ctx, f, archive.UnpackOptions{Root: dir}); err != nil {
		return errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o777), os.Chmod(dir, 0o777)) // a blob may be incomplete
	}
	l.Printf("restored the layer cache")
	return nil
}
