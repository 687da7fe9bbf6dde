package pipeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Error is an error or a warning at a position in a file. Line and Column count from 1; Column counts characters.
type Error struct {
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`
	Column  int    `json:"column,omitempty"`
	Message string `json:"message,omitempty"`
}

// Error formats e as file:line:column: message.
func (e Error) Error() string { return e.prefix() + e.Message }

// prefix returns the position at the start of a message. The warning of a running job has none.
func (e Error) prefix() string {
	if e.File == "" && e.Line == 0 {
		return ""
	}
	return fmt.Sprintf("%s:%d:%d: ", e.File, e.Line, e.Column)
}

// Errors lists up to 50 errors, ordered by file and position.
type Errors []Error

// Error returns one line per error.
func (es Errors) Error() string {
	lines := make([]string, len(es))
	for i, e := range es {
		lines[i] = e.Error()
	}
	return strings.Join(lines, "\n")
}

// sorted orders errors by position and removes duplicates, which occur when an alias is used twice. If there are
// more than maxErrors, it truncates the list and the last entry says so.
func sorted(es Errors) Errors {
	slices.SortStableFunc(es, func(a, b Error) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column),
			cmp.Compare(a.Message, b.Message))
	})
	es = slices.Compact(es)
	if len(es) > maxErrors {
		es = es[:maxErrors]
		es[maxErrors-1].Message = "too many errors; the rest are not shown"
	}
	return es
}

// quote quotes and truncates text from the file for use in a one-line message.
func quote(s string) string {
	const limit = 60
	n := 0
	for i := range s {
		if n == limit {
			return fmt.Sprintf("%q…", s[:i])
		}
		n++
	}
	return fmt.Sprintf("%q", s)
}
