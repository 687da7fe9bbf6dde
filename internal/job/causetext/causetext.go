// Package causetext formats the cause of a job's failure as plain text, for terminals and for comments.
//
// Invariant: every line is indented and has no control characters, so that a job's output cannot imitate narwhal's.
// Start reading at Of.
package causetext

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/joblog/ansi"
)

const (
	maxItems     = 5  // failed tests, and annotations
	maxTextLines = 12 // of one message
)

// Of returns the failed tests, the annotations and the excerpt of a cause. It returns "" if there are none.
func Of(c *api.JobCause) string { return (&writer{cause: c}).text() }

// WithHints is like Of, and adds the commands that show the rest.
func WithHints(c *api.JobCause) string { return (&writer{cause: c, hints: true}).text() }

// MarkSuffix formats a mark for the end of a line. It is empty if m is nil.
func MarkSuffix(m *api.FailureMark) string {
	if m == nil {
		return ""
	}
	return fmt.Sprintf(" [%s: %s]", m.Label, m.Detail)
}

type writer struct {
	out   strings.Builder
	cause *api.JobCause
	hints bool
}

func (w *writer) text() string {
	w.failedTests()
	w.annotations()
	if w.cause.LogError != "" {
		w.indented("", "The log is unavailable: "+w.cause.LogError)
	}
	if w.cause.Excerpt != nil {
		w.excerpt(w.cause.Excerpt)
	}
	return w.out.String()
}

func (w *writer) line(format string, args ...any) {
	text := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\t' {
			return -1
		}
		return r
	}, fmt.Sprintf(format, args...))
	w.out.WriteString(strings.TrimRight("  "+text, " ") + "\n")
}

func (w *writer) hint(format string, args ...any) string {
	if !w.hints {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// indented adds the first lines of a text, without their colors.
func (w *writer) indented(indent, text string) {
	n := 0
	for line := range strings.Lines(text) {
		n++
		if n > maxTextLines {
			w.line("%s…", indent)
			return
		}
		w.line("%s%s", indent, ansi.Text(strings.TrimRight(line, "\r\n")))
	}
}

func (w *writer) failedTests() {
	c := w.cause
	shown := c.Tests[:min(len(c.Tests), maxItems)]
	for _, t := range shown {
		w.line("Failed test: %s%s", strings.TrimSpace(t.Suite+" "+t.Name), MarkSuffix(t.Mark))
		w.indented("    ", t.Message)
	}

	if more := len(c.Tests) - len(shown) + c.MoreTests; more > 0 {
		w.line("and %d more%s", more, w.hint(": narwhal build tests %d", c.Job.Build))
	}
}

func (w *writer) annotations() {
	c := w.cause
	shown := c.Annotations[:min(len(c.Annotations), maxItems)]
	for _, a := range shown {
		if a.Duplicate {
			a.Message = ""
		}
		first, rest, _ := strings.Cut(a.Message, "\n")
		w.line("%s", outline.Annotation{
			Level: cmp.Or(a.Level, outline.Error), Title: a.Title, Message: first, File: a.File, Line: a.Line, Column: a.Column,
		}.String())
		w.indented("    ", rest)
		w.indented("    ", a.URL)
	}

	if more := len(c.Annotations) - len(shown) + c.MoreAnnotations; more > 0 {
		w.line("and %d more%s", more, w.hint(": narwhal logs %s", c.Job))
	}
}

func (w *writer) excerpt(e *api.LogExcerpt) {
	lines := slices.Concat(e.Command, e.Output)
	if e.Duplicate && w.hints {
		w.line("%s: line %d of narwhal logs %s", heading(e), e.Line, w.cause.Job)
	}
	if e.Duplicate || len(lines) == 0 {
		return
	}

	w.line("%s%s:", heading(e), w.hint(" (narwhal logs %s)", w.cause.Job))
	width := len(strconv.Itoa(lines[len(lines)-1].N))
	for _, l := range lines {
		marker := " "
		if e.IsFirstError && l.N == e.Line {
			marker = ">"
		}
		first, rest, _ := strings.Cut(l.Text, "\n") // an annotation can have several lines
		w.line("%s %*d | %s", marker, width, l.N, first)
		w.indented(fmt.Sprintf("  %*s | ", width, ""), rest)
	}
}

func heading(e *api.LogExcerpt) string {
	step := ""
	if e.Step != "" {
		step = " in step " + e.Step
	}

	switch {
	case e.IsFirstError:
		return "First error" + step
	case e.ComparedWith != nil:
		return fmt.Sprintf("New lines%s since job %s passed", step, e.ComparedWith)
	}
	return "Last lines" + step
}
