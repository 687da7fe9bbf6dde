package terminal

import (
	"io"
	"strings"
	"sync"
)

// maxRepeat is the length in bytes up to which an interrupted line is printed again when it continues.
const maxRepeat = 256

// Log prints the log lines of several jobs to one stream. A partial line is printed at once and continued in place.
// If other output interrupts it, it continues on a new line. On a terminal, a short start is repeated there, so that
// the complete line appears in one piece. Files and pipes get each part once.
// Its methods may be called concurrently.
type Log struct {
	out Stream

	mu      sync.Mutex
	started map[Source]lineStart // the unfinished lines
	current *Source              // the source of the unfinished line that the cursor is on
}

// lineStart is the printed part of an unfinished line.
type lineStart struct {
	text    string
	dropped bool // the line is not repeated, and text stays empty
}

// Source identifies the step that printed a line.
type Source struct {
	Job           string
	Attempt, Step int
}

// NewLog returns a Log that prints to out.
func NewLog(out Stream) *Log { return &Log{out: out, started: make(map[Source]lineStart)} }

// Print prints a step's line, or a part of it, after tag.
func (l *Log) Print(from Source, tag, text string, partial bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	start, continued := l.started[from]
	inPlace := l.current != nil && *l.current == from
	var out string
	switch at := strings.LastIndexByte(text, '\r'); {
	case inPlace && at >= 0 && l.out.Width > 0: // a progress bar redraws its line
		start, text = lineStart{}, text[at+1:]
		out = "\r\x1b[K" + tag + l.out.Text(text)
	case inPlace:
		out = l.out.Text(text)
	case continued && text == "": // Break has already ended the line
		delete(l.started, from)
		return nil
	default:
		out = l.lineEnd() + tag + l.out.Text(start.text+text)
	}
	if partial {
		if start.text += text; start.dropped || len(start.text) > maxRepeat || l.out.Width == 0 {
			start = lineStart{dropped: true}
		}
		l.started[from], l.current = start, &from
	} else {
		delete(l.started, from)
		out, l.current = out+"\n", nil
	}
	_, err := io.WriteString(l.out, out)
	return err
}

// Write implements io.Writer for complete lines that are already formatted.
func (l *Log) Write(p []byte) (int, error) { return l.Before(l.out).Write(p) }

// Before returns a writer for complete lines that ends the log's unfinished line before it writes to w. Use it for a
// stream that may go to the same terminal.
func (l *Log) Before(w io.Writer) io.Writer { return interrupter{l, w} }

// Break ends the unfinished line that the cursor is on, if any.
func (l *Log) Break() { _, _ = l.Before(io.Discard).Write(nil) }

// lineEnd returns the text that moves the cursor to the start of an empty line.
func (l *Log) lineEnd() string {
	if l.current == nil {
		return ""
	}
	l.current = nil
	return "\n"
}

type interrupter struct {
	log *Log
	to  io.Writer
}

// Write implements io.Writer.
func (i interrupter) Write(p []byte) (int, error) {
	i.log.mu.Lock()
	defer i.log.mu.Unlock()
	if end := i.log.lineEnd(); end != "" {
		if _, err := io.WriteString(i.log.out, end); err != nil {
			return 0, err
		}
	}
	return i.to.Write(p)
}
