package joblog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/joblog/mask"
)

// DefaultLimit is the default size limit of a log in bytes.
const DefaultLimit = 64 << 20

// flushThreshold limits the bytes buffered before a write.
const flushThreshold = 256 << 10

// Writer appends to a log. It and its streams are safe for concurrent use.
type Writer struct {
	mu     sync.Mutex
	file   *os.File
	limit  int64
	size   int64     // file size, including out
	out    []byte    // buffered records; empty between calls
	mask   *mask.Set // nil if there are no secrets
	masked []byte    // scratch buffer for a stream's masked output
	err    error     // first error other than a full disk; later output is discarded

	lostBytes    int64 // bytes lost to a full disk and not yet reported in the log
	unterminated bool  // the file's last record lacks its newline
}

// Create opens the log at path for appending, and creates it if necessary. A new file is readable and writable by
// all, because a container runs as another user; the parent directory controls access. Output beyond limit bytes
// (DefaultLimit if 0) is discarded, and the last line says so.
func Create(path string, limit int64) (*Writer, error) {
	if limit <= 0 {
		limit = DefaultLimit
	}
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	info, err := file.Stat()
	if err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("open log: %w", err)
	}
	return &Writer{file: file, limit: limit, size: info.Size()}, nil
}

// Mask hides secrets in all later output. Call it before creating the first Stream.
func (w *Writer) Mask(set *mask.Set) { w.mask = set }

// Printf appends a system message, which may have several lines.
func (w *Writer) Printf(format string, args ...any) {
	text := w.mask.String(fmt.Sprintf(format, args...))
	w.mu.Lock()
	defer w.mu.Unlock()
	prefix := w.prefix(Narwhal)
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		record := []byte(line)
		w.emit(prefix, record[:runeStart(record, min(len(record), MaxLine))])
	}
	w.flush()
}

// Size returns the length of the log in bytes, including data from other writers.
func (w *Writer) Size() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if info, err := w.file.Stat(); err == nil {
		return info.Size()
	}
	return w.size // the size at Close
}

// Unwritten returns the number of bytes that were lost to a full disk, and that the log does not mention yet.
func (w *Writer) Unwritten() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lostBytes
}

// Close syncs and closes the log. Close the streams first. The attempt's result is reported next, so everything in
// the file, from any writer, must survive a power loss from here on. Close returns the first write error.
func (w *Writer) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lostBytes > 0 && w.err == nil {
		if w.writeOut(); w.lostBytes > 0 {
			w.err = fmt.Errorf("write log: %w", syscall.ENOSPC)
		}
	}
	if err := w.file.Sync(); err != nil && w.err == nil && !errors.Is(err, os.ErrClosed) {
		w.err = fmt.Errorf("sync log: %w", err)
	}
	if info, err := w.file.Stat(); err == nil {
		w.size = info.Size()
	}
	if err := w.file.Close(); err != nil && w.err == nil {
		w.err = fmt.Errorf("close log: %w", err)
	}
	return w.err
}

func (w *Writer) full() bool { return w.err != nil || w.size >= w.limit }

// SystemRecord returns a one-line system message to append to log. It has the time of log's last record.
func SystemRecord(log []byte, text string) []byte {
	last := bytes.TrimSuffix(log, []byte{'\n'})
	at := parse(last[bytes.LastIndexByte(last, '\n')+1:]).Time
	if at.IsZero() {
		at = time.Now()
	}
	return append(append(prefix(at, Narwhal), text...), '\n')
}

func (w *Writer) prefix(step int) []byte { return prefix(time.Now(), step) }

func prefix(at time.Time, step int) []byte {
	b := at.UTC().AppendFormat(make([]byte, 0, 40), timeLayout)
	b = append(b, '\t')
	b = strconv.AppendInt(b, int64(step), 10)
	return append(b, '\t')
}

// withMarker returns a copy of a record's prefix with marker before the step index.
func withMarker(prefix []byte, marker byte) []byte {
	return slices.Insert(slices.Clone(prefix), bytes.IndexByte(prefix, '\t')+1, marker)
}

// emit adds a record to out. The record that crosses the limit is truncated to end exactly at it, and the limit
// notice follows. The next writer can therefore tell from the size alone that the log is full.
func (w *Writer) emit(prefix, line []byte) {
	if w.full() {
		return
	}
	if last := len(line) - 1; last >= 0 && line[last] == '\r' { // faster than bytes.TrimSuffix
		line = line[:last]
	}
	remaining := w.limit - w.size - int64(len(prefix)) - 1
	crossed := int64(len(line)) >= remaining
	if remaining >= 0 {
		w.add(prefix, line[:min(int64(len(line)), remaining)])
	}
	if crossed {
		w.addLimitNotice()
	}
	if len(w.out) >= flushThreshold {
		w.flush()
	}
}

// addLimitNotice adds the final line of a full log.
func (w *Writer) addLimitNotice() {
	w.add(w.prefix(Narwhal), fmt.Appendf(nil,
		"the log has reached its limit of %s; further output is discarded", display.Bytes(w.limit)))
	w.size = max(w.size, w.limit)
}

func (w *Writer) add(prefix, line []byte) {
	w.out = append(w.out, prefix...)
	w.out = append(w.out, line...)
	w.out = append(w.out, '\n')
	w.size += int64(len(prefix) + len(line) + 1)
}

func (w *Writer) flush() {
	if len(w.out) > 0 && w.err == nil {
		w.writeOut()
	}
	w.out = w.out[:0]
}

// writeOut writes the buffered records. If the disk is full they are lost, and a note is added once there is space
// again. The job keeps running meanwhile, possibly for hours.
func (w *Writer) writeOut() {
	var note []byte
	if w.unterminated {
		note = append(note, '\n')
	}
	if w.lostBytes > 0 {
		note = fmt.Appendf(append(note, w.prefix(Narwhal)...), "%d bytes are missing here: the disk was full\n", w.lostBytes)
	}
	records := w.out // avoid a copy in the common case; it costs as much as the write
	if len(note) > 0 {
		records = append(note, w.out...)
	}
	n, err := w.file.Write(records)
	w.size += int64(n - len(w.out))
	switch {
	case err == nil:
		w.lostBytes, w.unterminated = 0, false
	case errors.Is(err, syscall.ENOSPC):
		if n > 0 {
			w.unterminated = records[n-1] != '\n'
		}
		if n < len(note) {
			w.lostBytes += int64(len(w.out))
		} else {
			w.lostBytes = int64(len(records) - n)
		}
	default:
		w.err = fmt.Errorf("write log: %w", err)
	}
}

// runeStart returns the largest index at or before n that does not split a rune.
func runeStart(b []byte, n int) int {
	for back := range utf8.UTFMax {
		if n-back <= 0 || n >= len(b) {
			break
		}
		if utf8.RuneStart(b[n-back]) {
			return n - back
		}
	}
	return n
}
