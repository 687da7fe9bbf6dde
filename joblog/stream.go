package joblog

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/codepr/narwhal/joblog/mask"
)

// Stream is the output of one step. Several streams may be written concurrently. Their lines interleave, but one
// stream never splits another's line.
type Stream struct {
	w       *Writer
	step    int
	partial []byte       // the unfinished line, without its prefix
	written int          // bytes of the current line that FlushPartial has written
	flushed bool         // Flush ended the previous line
	mask    *mask.Stream // nil if there are no secrets
}

// Stream returns a new stream for a step's output.
func (w *Writer) Stream(step int) *Stream {
	s := &Stream{w: w, step: step}
	if w.mask != nil {
		s.mask = w.mask.Stream()
	}
	return s
}

// Write appends a step's output. An unfinished line is buffered until it ends or Flush is called. If the log is at
// its limit or cannot be written, p is discarded, so that a step never blocks on its log.
func (s *Stream) Write(p []byte) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if s.w.full() {
		s.partial = nil
		return
	}
	if s.mask == nil {
		s.lines(p)
	} else {
		s.w.masked = s.mask.Append(s.w.masked[:0], p)
		s.lines(s.w.masked)
	}
	s.w.flush()
}

func (s *Stream) lines(p []byte) {
	if len(p) == 0 {
		return
	}
	prefix := s.w.prefix(s.step)
	for len(p) > 0 {
		if p = s.wholeLines(prefix, p); len(p) == 0 {
			return
		}

		line, rest, ended := bytes.Cut(p, []byte{'\n'})
		p = rest
		if len(s.partial) > 0 || !ended {
			s.partial = append(s.partial, line...)
			line = s.partial
		}
		for s.written+len(line) > MaxLine {
			n := runeStart(line, MaxLine-s.written)
			s.w.emit(prefix, line[:n])
			line, s.written = line[n:], 0
		}
		if !ended {
			s.partial = append(s.partial[:0], line...)
			continue
		}
		if len(line) > 0 || s.written > 0 || !s.flushed { // otherwise the newline only ends a flushed line
			s.w.emit(prefix, line)
		}
		s.partial, s.written, s.flushed = s.partial[:0], 0, false
	}
}

// wholeLines writes the lines at the start of p that need no joining or splitting, and returns the rest.
func (s *Stream) wholeLines(prefix, p []byte) []byte {
	if len(s.partial) > 0 || s.written > 0 || s.flushed {
		return p
	}

	for {
		end := bytes.IndexByte(p, '\n')
		if end < 0 || end > MaxLine {
			return p
		}

		s.w.emit(prefix, p[:end])
		p = p[end+1:]
	}
}

// Pending reports whether an unfinished line is buffered. The possible start of a secret does not count, because
// only further output can release it.
func (s *Stream) Pending() bool {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	return len(s.partial) > 0
}

// Flush writes the unfinished line as a complete line.
func (s *Stream) Flush() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.endLine()
	s.w.flush()
}

// FlushPartial writes the unfinished line as a partial record, so that followers see it now. Later output continues
// the same line. An incomplete character, or a carriage return that may be part of the line end, stays buffered.
func (s *Stream) FlushPartial() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	text := s.partial
	if n := runeStart(text, max(len(text)-1, 0)); !utf8.FullRune(text[n:]) {
		text = text[:n]
	}
	if text = bytes.TrimRight(text, "\r"); len(text) == 0 {
		return
	}
	s.w.emit(withMarker(s.w.prefix(s.step), partialPrefix), text)
	s.written += len(text)
	s.partial = append(s.partial[:0], s.partial[len(text):]...)
	s.w.flush()
}

// Command ends the current line and echoes a command that the step is about to run, with secrets masked. The first
// line of the echo starts with "$ " and the others with "> ".
func (s *Stream) Command(text string) {
	text = strings.TrimRight(s.w.mask.String(text), "\n")
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.endLine()
	s.flushed = false
	prefix, prompt := withMarker(s.w.prefix(s.step), commandPrefix), "$ "
	for line := range strings.SplitSeq(text, "\n") {
		record := []byte(prompt + line)
		s.w.emit(prefix, record[:runeStart(record, min(len(record), MaxLine))])
		prompt = "> "
	}
	s.w.flush()
}

// Close ends the stream and writes all buffered output.
func (s *Stream) Close() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if s.mask != nil {
		s.w.masked = s.mask.Close(s.w.masked[:0])
		s.lines(s.w.masked)
	}
	s.endLine()
	s.w.flush()
}

func (s *Stream) endLine() {
	if len(s.partial) > 0 || s.written > 0 {
		s.w.emit(s.w.prefix(s.step), s.partial)
		s.partial, s.written, s.flushed = s.partial[:0], 0, true
	}
}
