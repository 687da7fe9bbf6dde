package draft

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/internal/lib/display"
)

// Pos is a line of an input file. Line counts from 1.
type Pos struct {
	File string
	Line int
}

// String formats p as file:line.
func (p Pos) String() string { return fmt.Sprintf("%s:%d", oneLine(p.File), max(p.Line, 1)) }

// Problem is a part of the input that was not converted. It is also the error for an input that cannot be read.
type Problem struct {
	Pos   Pos
	Cause string
	Fix   string // what the user should do
}

// Error formats p on one line.
func (p Problem) Error() string {
	return fmt.Sprintf("%s: %s; %s", p.Pos, oneLine(p.Cause), oneLine(p.Fix))
}

// Note describes a part of the input that has no effect on the result, or something that the user must set up. It
// does not make the conversion incomplete.
type Note struct {
	Pos  Pos
	Text string
}

// String formats n on one line.
func (n Note) String() string { return fmt.Sprintf("%s: note: %s", n.Pos, oneLine(n.Text)) }

// Report collects the problems and notes of a job or a pipeline.
type Report struct {
	Problems []Problem
	Notes    []Note
}

// Problem records a part of the input that was not converted.
func (r *Report) Problem(at Pos, cause, fix string) {
	if p := (Problem{at, cause, fix}); !slices.Contains(r.Problems, p) {
		r.Problems = append(r.Problems, p)
	}
}

// Note records a note, unless one has the same text.
func (r *Report) Note(at Pos, text string) {
	if !slices.ContainsFunc(r.Notes, func(n Note) bool { return n.Text == text }) {
		r.Notes = append(r.Notes, Note{at, text})
	}
}

// Add records the problems and notes of another report.
func (r *Report) Add(other Report) {
	for _, p := range other.Problems {
		r.Problem(p.Pos, p.Cause, p.Fix)
	}
	for _, n := range other.Notes {
		r.Note(n.Pos, n.Text)
	}
}

// Quote quotes and truncates text from the input for use in a message.
func Quote(s string) string {
	const limit = 80
	return `"` + oneLine(display.TruncateChars(s, limit)) + `"`
}

// oneLine replaces line breaks and other unprintable characters, so that s is safe in a comment and on a terminal.
func oneLine(s string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsPrint(c) {
			return c
		}
		return ' '
	}, s)
}
