package joblog

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
)

// Reader reads a log record by record. The log may still be growing.
type Reader struct {
	file       io.ReadCloser
	buf        *bufio.Reader
	offset     int64  // start of the next record
	record     []byte // the part of the next record read so far
	recordSize int64  // bytes of the record read from the file; exceeds len(record) if it was truncated
}

// Open opens a log for reading at offset, which should be 0 or a Line's Offset. If offset is in the middle of a
// record, reading starts at the next record.
func Open(path string, offset int64) (*Reader, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	return newReader(file, offset, func(start int64) error {
		_, err := file.Seek(start, io.SeekStart)
		return err
	})
}

// newReader returns a Reader that starts at offset. skip must advance file to the position that it is given, which
// is one byte before offset.
func newReader(file io.ReadCloser, offset int64, skip func(start int64) error) (*Reader, error) {
	r := &Reader{file: file, buf: bufio.NewReaderSize(file, 64<<10), offset: max(offset-1, 0)}
	err := skip(r.offset)
	if err == nil && offset > 0 {
		if _, err = r.Next(); errors.Is(err, io.EOF) { // reads only a line feed if offset is a record boundary
			err = nil
		}
	}
	if err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("open log at %d: %w", offset, err)
	}
	return r, nil
}

// Next returns the next record. It returns io.EOF if no complete record is available yet, and can be called again
// later. Very long data without a line feed is returned in parts, so that the caller can check its context in
// between.
func (r *Reader) Next() (Line, error) {
	for {
		chunk, err := r.buf.ReadSlice('\n')
		r.recordSize += int64(len(chunk))
		if remaining := maxRecord - len(r.record); remaining > 0 {
			r.record = append(r.record, chunk[:min(remaining, len(chunk))]...)
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull) && r.recordSize < maxScan:
			continue
		case errors.Is(err, bufio.ErrBufferFull): // not written by a Writer
		case errors.Is(err, io.EOF):
			return Line{}, io.EOF
		case err != nil:
			return Line{}, fmt.Errorf("read log: %w", err)
		}
		if n := len(r.record); r.record[n-1] == '\n' {
			r.record = r.record[:n-1]
		}
		line := parse(r.record)
		r.offset += r.recordSize
		r.record, r.recordSize = r.record[:0], 0
		line.Offset = r.offset
		return line, nil
	}
}

// Close closes the file.
func (r *Reader) Close() error { return r.file.Close() }

// Read returns the lines that the log has now, starting at offset, with partial records joined as by Join. It returns
// at most limit lines, or all of them if limit is 0.
func Read(path string, offset int64, limit int) ([]Line, error) {
	r, err := Open(path, offset)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }()
	return r.read(limit)
}

func (r *Reader) read(limit int) ([]Line, error) {
	var lines []Line
	for line, err := range Join(r.records) {
		if err != nil {
			return lines, err
		}
		if lines = append(lines, line); len(lines) == limit {
			break
		}
	}
	return lines, nil
}

// records yields the records up to the current end of the log, or up to the first error.
func (r *Reader) records(yield func(Line, error) bool) {
	for {
		line, err := r.Next()
		if errors.Is(err, io.EOF) || !yield(line, err) || err != nil {
			return
		}
	}
}
