package nativeartifact

// This file reads the files of an upload. Opening a file mostly waits for the file system, so small ones are read ahead.

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/glob"
	"github.com/codepr/narwhal/internal/workflow/results"
)

// readAhead is the number of files that are read before their turn. Their contents total at most 8 MiB.
const readAhead = 32

type addEntry = func(archive.Entry, io.Reader) error

// uploadFile is a file of an upload.
type uploadFile struct {
	path string
	read chan struct{} // closed when the other fields are final

	// info is nil if the file is large, or could not be read.
	info    fs.FileInfo
	content []byte
}

// addFiles adds the files in their order, with paths relative to root.
func addFiles(ctx context.Context, root string, paths []string, add addEntry) error {
	queue := make(chan *uploadFile, readAhead)
	group, ctx := errgroup.WithContext(ctx)

	group.Go(func() error {
		defer close(queue)
		for _, path := range paths {
			f := &uploadFile{path: path, read: make(chan struct{})}
			select {
			case queue <- f:
			case <-ctx.Done():
				return errNeedsAction
			}

			group.Go(func() error {
				defer close(f.read)
				f.readIfSmall()
				return nil
			})
		}
		return nil
	})

	group.Go(func() error {
		for f := range queue {
			<-f.read
			if err := f.addTo(ctx, root, add); err != nil {
				return err
			}
		}
		return nil
	})
	return group.Wait()
}

// readIfSmall ignores errors, because addTo then reads the file again.
func (f *uploadFile) readIfSmall() {
	file, info, err := openRegular(f.path, os.O_RDONLY)
	if err != nil {
		return
	}
	defer file.Close()

	if info.Size() > smallFileSize {
		return
	}

	content := make([]byte, info.Size()+1) // the last byte detects a file that has grown
	if n, _ := io.ReadFull(file, content); int64(n) == info.Size() {
		f.info = info
		f.content = content[:n]
	}
}

// addTo fails if the file's size changes while it is read.
func (f *uploadFile) addTo(ctx context.Context, root string, add addEntry) error {
	name, _ := glob.Within(root, f.path)
	if !isPlainName(name) || ctx.Err() != nil {
		return errNeedsAction
	}
	if f.info != nil {
		return add(entryOf(name, f.info), bytes.NewReader(f.content))
	}

	file, info, err := openRegular(f.path, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer file.Close()
	defer context.AfterFunc(ctx, func() { _ = file.Close() })() // ends the reading of a large file

	return add(entryOf(name, info), file)
}

func entryOf(name string, info fs.FileInfo) archive.Entry {
	return archive.Entry{Path: name, Size: info.Size(), Mode: results.FileMode(info.Mode()), ModTime: info.ModTime()}
}
