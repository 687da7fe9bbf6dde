package packstore

// This file provides the large entries of Go as files, because the go command cannot read them in another way.
// The other tools download their entries over HTTP, so a file would not save them the copy. A job that writes a pack
// creates no tree of it, because the next job may run on another node.

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/codepr/narwhal/internal/job/buildcache"
)

const (
	// minFile is the compressed size of the smallest entry that is worth a file.
	minFile = 8 << 10
	// A job asks for the view of a pack once it has unpacked one part in viewShare of it, or at once if its last run has
	// used that much. Otherwise the node might unpack a whole pack for a few entries.
	viewShare = 4
	// writeSize is large, so that the kernel allocates many pages at once.
	writeSize = 512 << 10
)

// view is the unpacked form of a pack.
type view struct {
	unpacked atomic.Int64 // the compressed bytes that this run has unpacked

	start sync.Once
	ready context.Context // done if the view exists, has failed, or takes too long
}

// GetFile is like Get, but it can return the path of a file with all of the entry except its first
// buildcache.GoHeaderSize bytes. body then has only those. The file is in a view only if inView is true.
func (s *Store) GetFile(ctx context.Context, tool, key string, inView bool) (body io.ReadCloser, size int64, path string, found bool) {
	e, found := s.find(ctx, keyOf(tool, key))
	if found && e.Stored >= minFile {
		header, path, err := s.fileOf(ctx, e, inView)
		if err == nil {
			s.countHit(tool, e)
			return io.NopCloser(header), buildcache.GoHeaderSize, path, true
		}
		s.report("cannot write an entry to a file", err)
	}

	body, size, found = s.open(tool, e, found)
	return body, size, "", found
}

// fileOf returns the header of an entry and its file, which it writes unless it exists.
func (s *Store) fileOf(ctx context.Context, e entry, inView bool) (header io.Reader, path string, err error) {
	path = filepath.Join(s.cfg.Dir, "entry-"+hex.EncodeToString(e.Sum[:]))
	exists := e.isAt(path)
	if !exists && inView {
		if mounted := s.pathInView(ctx, e); mounted != "" {
			path = mounted
			exists = true
		}
	}

	body, err := s.decompress(e)
	if err != nil {
		return nil, "", err
	}
	defer body.Close()

	start := make([]byte, buildcache.GoHeaderSize)
	if _, err = io.ReadFull(body, start); err == nil && !exists {
		e.pack.view.unpacked.Add(e.Stored)
		err = writeFile(path, io.LimitReader(body, e.Size-buildcache.GoHeaderSize))
	}
	return bytes.NewReader(start), path, err
}

// isAt reports whether path has the entry's file. A step may have deleted it, and the go command moves some.
func (e entry) isAt(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() == e.Size-buildcache.GoHeaderSize
}

// pathInView returns the entry's file in the view of its pack, or "" if there is none.
func (s *Store) pathInView(ctx context.Context, e entry) string {
	p, v := e.pack, &e.pack.view
	isStaged := p.staged != "" // otherwise this job has written it
	if s.cfg.Mount == nil || !isStaged || max(p.lastUse, v.unpacked.Load()) < p.Size/viewShare {
		return ""
	}

	dir := filepath.Join(s.cfg.ViewDir, p.staged)
	v.start.Do(func() {
		ready, done := context.WithTimeout(s.ctx, patience)
		v.ready = ready
		s.fetching.Go(func() {
			defer done()
			if err := s.cfg.Mount(s.ctx, p.staged, dir); err != nil {
				s.report("unpacking a part instead of mounting it", err)
			}
		})
	})
	select {
	case <-v.ready.Done():
	case <-ctx.Done():
	}

	if path := filepath.Join(dir, frameName(e.Offset, e.Stored)); e.isAt(path) {
		return path
	}
	return ""
}

var writers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, writeSize) }}

// writeFile creates a file that all users can read. It appears only when it is complete.
func writeFile(path string, body io.Reader) error {
	f, err := os.CreateTemp(filepath.Dir(path), "tmp-")
	if err != nil {
		return err
	}

	w := writers.Get().(*bufio.Writer)
	defer writers.Put(w)
	w.Reset(struct{ io.Writer }{f}) // the file's ReadFrom would bypass the buffer
	_, err = w.ReadFrom(body)

	if err = errors.Join(err, w.Flush(), f.Chmod(0o644), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // or else with its directory
	}
	return err
}
