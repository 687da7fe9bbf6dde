// Package errorline finds the line that explains why a command failed, in the output of common compilers, test
// runners, build tools and shells.
//
// Invariant: the work for a line is limited, and so is the total work of matching patterns, whatever the output is.
//
// Start reading at Finder.Add, and then at rules. To support a tool, add a rule and a sample in testdata.
// If no rule matches, NewLines compares the output with that of a passed run.
package errorline

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/joblog/ansi"
)

const (
	maxLineBytes = 1 << 10 // examined at the start of each line
	// maxWork limits the bytes that are passed to patterns. Removing colours costs colourWork for each byte.
	maxWork    = 16 << 20
	colourWork = 4
	callWork   = 64 // the fixed cost of a match

	headingReach = 200 // lines after a heading in which its error must follow
	fatalReach   = 100 // a fatal line must be among this many last lines
	fatalGap     = 3   // fatal lines that are at most this far apart belong to one message

	// Lines that explain an error, on the side on which the tool prints its details and on the other side.
	detailLines, otherLines = 12, 3
)

// Result is the line with the first error.
type Result struct {
	Line          int  // 0 if no error was recognised
	Before, After int  // how many lines of output around it explain it
	Test          bool // the error is a failed test
}

// candidate is a line that may be the result.
type candidate struct {
	Result
	at   int    // position in the output
	test string // the Go test that printed it
}

// Finder reads the output of one command. The zero value is ready to use.
type Finder struct {
	best      [kinds]candidate
	at        int // number of lines so far
	lastFatal int // position of the last fatal line
	work      int

	pending     *rule // it needs a further line
	pendingLine candidate
	tests       goTests
}

// Add examines the next line of output, which has the number n in the log. It returns false if no further line can
// change the result.
func (f *Finder) Add(n int, line string) (more bool) {
	f.at++
	if line = withoutBuildPrefix(line[:min(len(line), maxLineBytes)]); f.addGoTestLine(n, line) {
		return !f.done()
	}
	if f.pending == nil && !slices.ContainsFunc(hints, func(hint string) bool { return strings.Contains(line, hint) }) {
		return !f.done()
	}
	text := f.visible(line)
	if f.pending == nil || !f.continuePending(n, text) {
		f.match(n, text)
	}
	return !f.done()
}

// AddAnnotation is like Add for a line that the step has marked as an error.
func (f *Finder) AddAnnotation(n int) {
	f.at++
	f.record(diagnostic, f.candidate(n, true))
}

// Result returns the best line so far.
func (f *Finder) Result() Result {
	for k, c := range f.best {
		stale := kind(k) == fatal && (f.at-f.lastFatal >= fatalReach || f.work > maxWork)
		if c.Line > 0 && !stale {
			c.Test = kind(k) <= testSummary
			return c.Result
		}
	}
	return Result{}
}

func (f *Finder) done() bool {
	return f.work > maxWork || f.best[failedTest].Line > 0 && !f.tests.inReport
}

// visible returns the text of a line without colours and trailing spaces.
func (f *Finder) visible(line string) string {
	if line = strings.TrimRight(line, "\r"); strings.ContainsFunc(line, func(r rune) bool { return r < ' ' && r != '\t' }) {
		f.work += colourWork * (len(line) + callWork)
		line = ansi.Text(line)
	}
	return strings.TrimRight(line, " ")
}

// withoutBuildPrefix removes the stage and time, such as "#8 0.52 ", which BuildKit puts before a command's output.
func withoutBuildPrefix(line string) string {
	if !strings.HasPrefix(line, "#") {
		return line
	}
	stage, rest, _ := strings.Cut(line[1:], " ")
	seconds, rest, ok := strings.Cut(rest, " ")
	if !ok || stage == "" || seconds == "" || strings.Trim(stage+seconds, "0123456789.") != "" {
		return line
	}
	return rest
}

// match applies the first rule that matches a line.
func (f *Finder) match(n int, text string) {
	for i := range rules {
		r := &rules[i]
		if !strings.Contains(text, r.hint) {
			continue
		}
		f.work += len(text) + callWork
		if !r.pattern.MatchString(text) || r.except != nil && r.except.MatchString(text) {
			continue
		}
		switch {
		case r.kind == passed:
			clear(f.best[diagnostic:])
		case r.confirm != nil:
			f.pending, f.pendingLine = r, f.candidate(n, r.last)
			continue // without the confirmation, a later rule applies
		case r.heading != nil:
			f.pending, f.pendingLine = r, f.candidate(n, r.last)
		default:
			f.record(r.kind, f.candidate(n, r.last))
		}
		return
	}
}

// continuePending passes a line to the rule that waits for one, and reports whether the line completes the error.
func (f *Finder) continuePending(n int, text string) bool {
	r := f.pending
	f.work += len(text) + callWork
	switch {
	case r.confirm != nil:
		f.pending = nil
		if r.confirm.MatchString(text) {
			f.record(r.kind, f.pendingLine)
			return true
		}
	case r.heading.MatchString(text):
		f.pending = nil
		f.record(r.kind, f.candidate(n, r.last))
		return true
	case f.at-f.pendingLine.at >= headingReach:
		f.pending = nil
	}
	return false
}

// candidate describes the current line. If last is set, its details precede it.
func (f *Finder) candidate(n int, last bool) candidate {
	c := candidate{Result{Line: n, Before: otherLines, After: detailLines}, f.at, f.tests.current}
	if last {
		c.Before, c.After = detailLines-otherLines, 2*otherLines
	}
	return c
}

// record keeps the first line of each kind. For fatal lines, it keeps the first line of the last message.
func (f *Finder) record(k kind, c candidate) {
	if k == diagnostic && c.Before == otherLines {
		c.Before = 1 // it may name the package or the function; earlier lines are about other code
	}
	if k == fatal {
		if c.at-f.lastFatal > fatalGap {
			f.best[fatal] = candidate{}
		}
		f.lastFatal = c.at
	}
	if f.best[k].Line == 0 {
		f.best[k] = c
	}
}
