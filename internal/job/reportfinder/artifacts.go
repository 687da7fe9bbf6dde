package reportfinder

// This file reads the files of artifacts while they are transferred, so that no archive is unpacked a second time.

import (
	"bufio"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/job/reportformat"
)

// Uploading returns a reader of the same content, which keeps a copy if the file is a report. The file may be outside
// the workspace, or a later step may delete it.
func (f *Finder) Uploading(e archive.Entry, content io.Reader) io.Reader {
	if slices.ContainsFunc(strings.Split(path.Dir(e.Path), "/"), isSkippedDir) {
		return content
	}

	content, format := peekFormat(e, content)
	if format == reportformat.Unknown {
		return content
	}

	spool, offset := f.reserve(e.Size)
	if spool == nil {
		return content
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(spool, offset, e.Size)), nil }

	return observe(content, e.Size, io.NewOffsetWriter(spool, offset), func(id contentID) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.uploads = append(f.uploads, Report{Name: e.Path, Format: format, size: e.Size, open: open, id: id})
	})
}

// Downloading returns a reader of the same content, and excludes that content unless the job has uploaded it before.
func (f *Finder) Downloading(e archive.Entry, content io.Reader) io.Reader {
	content, format := peekFormat(e, content)
	if format == reportformat.Unknown {
		return content
	}

	return observe(content, e.Size, io.Discard, func(id contentID) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if !slices.ContainsFunc(f.uploads, func(r Report) bool { return r.id == id }) {
			f.downloaded[id] = true
		}
	})
}

// peekFormat returns the format of a file, and a reader that replaces content.
func peekFormat(e archive.Entry, content io.Reader) (io.Reader, reportformat.Format) {
	if !e.Mode.IsRegular() || e.Size == 0 {
		return content, reportformat.Unknown
	}

	size := int(min(e.Size, reportformat.HeadSize))
	in := bufio.NewReaderSize(content, size)
	head, err := in.Peek(size)
	if err != nil { // Peek has consumed the error
		return io.MultiReader(io.LimitReader(in, int64(len(head))), failingReader{err}), reportformat.Unknown
	}
	return in, formatOf(head)
}

type failingReader struct{ err error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.err }

// reserve returns a place for the copy of an upload. The file is nil if there is none.
func (f *Finder) reserve(size int64) (spool *os.File, offset int64) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if size > Limits.Bytes-f.spoolSize || len(f.uploads) >= Limits.Entries {
		return nil, 0
	}

	if f.spool == nil {
		file, err := os.CreateTemp(f.tempDir, "reports-")
		if err != nil {
			return nil, 0
		}
		os.Remove(file.Name())
		f.spool = file
	}

	f.spoolSize += size
	return f.spool, f.spoolSize - size
}

// observe returns a reader that copies content to w, and calls done after size bytes. An error of w only prevents that
// call.
func observe(content io.Reader, size int64, w io.Writer, done func(contentID)) io.Reader {
	h := newHasher(size)
	return io.TeeReader(content, &observer{w: io.MultiWriter(h, w), remaining: size, done: func() { done(h.sum()) }})
}

type observer struct {
	w         io.Writer
	remaining int64
	done      func()
}

func (o *observer) Write(p []byte) (int, error) {
	o.remaining -= int64(len(p))
	if o.remaining < 0 {
		return len(p), nil
	}

	if _, err := o.w.Write(p); err != nil {
		o.remaining = -1
	}
	if o.remaining == 0 {
		o.done()
	}
	return len(p), nil
}
