// Package display formats text for people. It shortens untrusted text, such as a commit message, to one line that is
// safe to show in a terminal or on a page, and formats counts and sizes.
package display

import (
	"strings"
	"unicode"
)

// The limits for a commit's subject and author, in bytes.
const (
	MaxSubject = 200
	MaxAuthor  = 100
)

// Hidden reports whether r is a control character, or one that reorders or hides text.
func Hidden(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Cf, r) }

// Line returns the first line of text as valid UTF-8, without Hidden characters. A tab becomes a
// space. A line of more than limit bytes is cut and ends in an ellipsis.
func Line(text string, limit int) string {
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n")
	text = text[:min(len(text), 4*limit)] // bounds the work
	text = strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return ' '
		case Hidden(r):
			return -1
		}
		return r
	}, strings.ToValidUTF8(text, "")))
	return Truncate(text, limit)
}
