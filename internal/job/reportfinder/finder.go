// Package reportfinder finds the test and coverage reports that a job has written, in its workspace and in its uploads.
// It runs in the supervisor, and does not parse them.
//
// Invariant: each content is returned at most once, and not at all if it is committed, restored or downloaded. No link
// leads the search out of the workspace.
//
// Start reading at Finder.Find.
package reportfinder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/job/reportformat"
)

// TestsFile is the name of the archive of test reports in an attempt's output directory.
const TestsFile = "junit.tar.zst"

// Limits apply to the test reports of one job, and to its coverage reports.
var Limits = archive.Limits{Bytes: 256 << 20, Entries: 10_000}

// Report is a file that has the format of a report.
type Report struct {
	Name   string // relative to the workspace, or starting with the name of an artifact
	Format reportformat.Format

	size     int64
	modified int64 // Unix time in nanoseconds; 0 for an upload
	open     func() (io.ReadCloser, error)
	id       contentID
}

// Finder finds the reports of one job. Its methods may be called concurrently, until Find is called.
type Finder struct {
	workspace string
	tempDir   string
	root      *os.Root // the workspace; set by Find

	mu         sync.Mutex
	history    history
	downloaded map[contentID]bool
	uploads    []Report
	spool      *os.File // the contents of uploads; nil until there is one
	spoolSize  int64
}

// New returns a finder of the reports that are written from now on. The caller must close it.
func New(workspace, tempDir string) *Finder {
	return &Finder{
		workspace: workspace, tempDir: tempDir, history: history{start: fileTime()},
		downloaded: make(map[contentID]bool),
	}
}

// Close releases the finder's files. Its reports cannot be read afterwards.
func (f *Finder) Close() {
	if f.root != nil {
		_ = f.root.Close() // opened read-only
	}
	if f.spool != nil {
		f.spool.Close()
	}
}

// Find returns the job's reports. It is called once, after the job's processes have ended. complete is false if the
// workspace has too many new files that could be reports.
func (f *Finder) Find(ctx context.Context) (reports []Report, complete bool, err error) {
	s := &search{history: f.history}
	if info, err := os.Lstat(f.workspace); err == nil && info.IsDir() { // the job may have deleted or replaced it
		if f.root, err = os.OpenRoot(f.workspace); err != nil {
			return nil, false, err
		}
		s.run(ctx, f.root)
	}

	reports = append(withIDs(ctx, s.written), f.uploads...)
	if len(reports) == 0 {
		return nil, !s.truncated, ctx.Err()
	}

	excluded := committed(ctx, f.root, s.checkouts, reports)
	for _, original := range withIDs(ctx, withSizeOf(reports, s.existing)) {
		excluded[original.id] = true
	}

	reports = slices.DeleteFunc(reports, func(r Report) bool {
		skip := excluded[r.id] || f.downloaded[r.id]
		excluded[r.id] = true
		return skip
	})
	return reports, !s.truncated, ctx.Err()
}

// withSizeOf returns the files of which one of the reports may be a copy.
func withSizeOf(reports, files []Report) []Report {
	sizes := make(map[int64]bool)
	for _, r := range reports {
		sizes[r.size] = true
	}
	return slices.DeleteFunc(files, func(file Report) bool { return !sizes[file.size] })
}

// withIDs returns the files that can be read, each with its ID.
func withIDs(ctx context.Context, files []Report) (read []Report) {
	for _, file := range files {
		size := file.size
		if size > Limits.Bytes { // WithinLimits omits it
			size = 0
		}

		h := newHasher(file.size)
		err := file.read(ctx, func(content io.Reader) error {
			_, err := io.CopyN(h, content, size)
			return err
		})
		if err == nil {
			file.id = h.sum()
			read = append(read, file)
		}
	}
	return read
}

func (r *Report) read(ctx context.Context, use func(io.Reader) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	content, err := r.open()
	if err != nil {
		return err
	}
	return errors.Join(use(io.LimitReader(content, r.size)), content.Close())
}

// WithinLimits separates the reports that fit in one archive from the others. Earlier reports take priority.
func WithinLimits(reports []Report) (kept, omitted []Report) {
	left := Limits.Bytes
	for _, r := range reports {
		if r.size > left || len(kept) == Limits.Entries {
			omitted = append(omitted, r)
			continue
		}

		left -= r.size
		kept = append(kept, r)
	}
	return kept, omitted
}

// Pack writes an archive of reports. After an error, the caller must discard the output.
func Pack(ctx context.Context, w io.Writer, reports []Report) error {
	return archive.Write(w, Limits, func(add func(archive.Entry, io.Reader) error) error {
		for _, r := range reports {
			entry := archive.Entry{Path: r.Name, Size: r.size, Mode: 0o644}
			if err := r.read(ctx, func(content io.Reader) error { return add(entry, content) }); err != nil {
				return fmt.Errorf("%s: %w", r.Name, err)
			}
		}
		return nil
	})
}
