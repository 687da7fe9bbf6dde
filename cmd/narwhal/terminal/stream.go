// Package terminal formats output for people: tables, colors, a progress line, interleaved job logs, and times and
// statuses.
//
// Invariant: text from users and jobs cannot control the terminal. Its control characters are removed, except for
// the colors in job logs.
//
// Start reading at Stream and Table.
package terminal

import (
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Stream is an output stream with its own color setting and width, because standard output may be a file while
// standard error is a terminal.
type Stream struct {
	io.Writer
	Color bool
	Width int // in columns; 0 if the stream is not a terminal
}

// Open returns a Stream for w and detects whether it is a terminal. color is the value of --color: auto, always or
// never.
func Open(w io.Writer, color string) (Stream, error) {
	s := Stream{Writer: w}
	file, ok := w.(*os.File)
	if ok && term.IsTerminal(int(file.Fd())) && enableEscapes(file) {
		s.Width = 80
		if width, _, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
			s.Width = width
		}
	}
	switch color {
	case "always":
		s.Color = true
	case "never":
	case "auto": // no-color.org
		s.Color = s.Width > 0 && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	default:
		return s, exit.Misuse("--color %q: want auto, always or never", color)
	}
	return s, nil
}

// Color and style codes of ECMA-48 (select graphic rendition).
const (
	Dim    = "2"
	Bold   = "1"
	Red    = "31"
	green  = "32"
	yellow = "33"
)

// JobColors distinguish the jobs in an interleaved log. They exclude red and green, which indicate results.
var JobColors = []string{"36", "35", "33", "34", "96", "95", "93", "94"}

// Paint returns text in the color or style of code, if the stream uses color.
func (s Stream) Paint(code, text string) string {
	if !s.Color || code == "" {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// Tag returns the prefix for the log lines of the n-th job.
func (s Stream) Tag(n int, name string) string {
	return s.Paint(JobColors[n%len(JobColors)], Plain(name)+" |") + " "
}

// Text sanitizes a line of a job's output. On a terminal, or if Color is set, it removes control characters, but
// keeps color sequences if Color is set. Otherwise it returns the line unchanged.
func (s Stream) Text(line string) string {
	if s.Width == 0 && !s.Color || !strings.ContainsFunc(line, isControl) {
		return line
	}
	if !s.Color {
		return Plain(colorSequence.ReplaceAllString(line, ""))
	}
	var b strings.Builder
	from := 0
	for _, at := range colorSequence.FindAllStringIndex(line, -1) {
		b.WriteString(Plain(line[from:at[0]]) + line[at[0]:at[1]])
		from = at[1]
	}
	return b.String() + Plain(line[from:]) + "\x1b[0m"
}

// colorSequence matches the escape sequences that change only the color or style of text.
var colorSequence = lazyregexp.New("\x1b\\[[0-9;:]*m")

// StatusColor returns the color code for a status.
func StatusColor(s fsm.Status) string {
	switch s {
	case fsm.Passed:
		return green
	case fsm.Failed, fsm.Errored:
		return Red
	case fsm.Running, fsm.Assigned, fsm.Held, fsm.AwaitingApproval:
		return yellow
	default:
		return Dim
	}
}
