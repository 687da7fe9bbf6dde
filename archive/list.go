package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// List reads a whole archive and returns its summary.
func List(ctx context.Context, r io.Reader, limits Limits) (Summary, error) {
	var sum Summary
	err := each(ctx, r, limits, func(e Entry, _ io.Reader) error {
		sum.add(e)
		return nil
	})
	if err != nil {
		return Summary{}, fmt.Errorf("list archive: %w", err)
	}
	return sum, nil
}

// Count is like List but returns only the totals. It keeps no entries in memory, so it suits very large archives.
func Count(ctx context.Context, r io.Reader, limits Limits) (files int, bytes int64, err error) {
	err = each(ctx, r, limits, func(e Entry, _ io.Reader) error {
		if !e.Mode.IsDir() {
			files++
			bytes += e.Size
		}
		return nil
	})
	if err != nil {
		return 0, 0, fmt.Errorf("count archive: %w", err)
	}
	return files, bytes, nil
}

// Each calls visit for each entry with a reader for its contents. visit need not read the contents, and must not
// retain the reader.
func Each(ctx context.Context, r io.Reader, limits Limits, visit func(Entry, io.Reader) error) error {
	if err := each(ctx, r, limits, visit); err != nil {
		return fmt.Errorf("read archive: %w", err)
	}
	return nil
}

func each(ctx context.Context, r io.Reader, limits Limits, visit func(Entry, io.Reader) error) error {
	in, err := newReader(ctx, r, limits)
	if err != nil {
		return err
	}
	defer in.close()
	for {
		e, err := in.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := visit(e, entryReader{in}); err != nil {
			return fmt.Errorf("%s: %w", e.Path, err)
		}
	}
}

// Open opens one file in an archive. The limits apply to the entries read up to that file. Open does not follow
// links; for a link it returns ErrNotFound with the target in the message. Close the returned file before closing r.
func Open(ctx context.Context, r io.Reader, path string, limits Limits) (io.ReadCloser, Entry, error) {
	in, err := newReader(ctx, r, limits)
	if err != nil {
		return nil, Entry{}, fmt.Errorf("open %q: %w", path, err)
	}
	e, err := in.seek(path)
	if err != nil {
		in.close()
		return nil, Entry{}, fmt.Errorf("open %q: %w", path, err)
	}
	return &fileReader{entryReader{in}}, e, nil
}

func (r *reader) seek(path string) (Entry, error) {
	for {
		e, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return Entry{}, ErrNotFound
		case err != nil:
			return Entry{}, err
		case e.Path != path:
		case e.Mode&fs.ModeSymlink != 0:
			return Entry{}, fmt.Errorf("entry is a symbolic link to %q: %w", e.Link, ErrNotFound)
		case e.Link != "":
			return Entry{}, fmt.Errorf("entry is a hard link to %q: %w", e.Link, ErrNotFound)
		case e.Mode.IsDir():
			return Entry{}, fmt.Errorf("entry is a directory: %w", ErrNotFound)
		default:
			return e, nil
		}
	}
}

// entryReader reads the current entry's contents.
type entryReader struct{ in *reader }

func (r entryReader) Read(p []byte) (int, error) {
	n, err := r.in.tar.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = r.in.wrapError(err)
	}
	return n, err
}

// fileReader is an entryReader whose Close closes the archive reader.
type fileReader struct{ entryReader }

func (f *fileReader) Close() error {
	f.in.close()
	return nil
}
