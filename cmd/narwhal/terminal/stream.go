// Package terminal is how narwhal looks to a person: tables that fit, colours where there
// are any, a line that changes, and the words for times and statuses. What other people
// or programs wrote steers no terminal.
package terminal

import (
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/term"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/fsm"
)

// Stream is a stream that has colours or none: one may go to a file, and another to a
// terminal.
type Stream struct {
	io.Writer
	Color bool
	Width int // in characters; 0 where it is no terminal
}

// Open looks at where a stream goes. It takes colours as color says: auto, always or
// never.
func Open(w io.Writer, color string) (Stream, error) {
	s := Stream{Writer: w}
	file, ok := w.(*os.File)
	if ok && term.IsTerminal(int(file.Fd())) {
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

// Colours of ECMA-48 (select graphic rendition).
const (
	Dim    = "2"
	Bold   = "1"
	Red    = "31"
	green  = "32"
	yellow = "33"
)

// JobColors tell jobs apart: neither red nor green, which say how they ended.
var JobColors = []string{"36", "35", "33", "34", "96", "95", "93", "94"}

func (s Stream) Paint(code, text string) string {
	if !s.Color || code == "" {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// Tag is what stands before the lines of the n-th of several jobs.
func (s Stream) Tag(n int, name string) string {
	return s.Paint(JobColors[n%len(JobColors)], Plain(name)+" |") + " "
}

// Text is a line of a program's. At a terminal it keeps its colours, where there are any,
// and nothing else that would steer it; elsewhere all of it stays.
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

// colors are escape sequences that only choose how text looks.
var colorSequence = regexp.MustCompile("\x1b\\[[0-9;:]*m")

func StatusColor(s fsm.Status) string {
	switch s {
	case fsm.Passed:
		return green
	case fsm.Failed, fsm.Errored:
		return Red
	case fsm.Running, fsm.Assigned, fsm.Held:
		return yellow
	default:
		return Dim
	}
}
