package terminal

import "github.com/mattn/go-runewidth"

// measure ignores the locale: characters of ambiguous width, such as "…", take one column, as they do by default in
// common terminals.
var measure = &runewidth.Condition{StrictEmojiNeutral: true}

// Width returns the number of terminal columns that text occupies. CJK characters and emoji take two columns,
// and combining marks take none.
func Width(text string) int { return measure.StringWidth(text) }

// Pad appends spaces to text until it occupies at least width columns.
func Pad(text string, width int) string { return measure.FillRight(text, width) }

// shorten truncates text to at most width columns, and marks the truncation with an ellipsis.
func shorten(text string, width int) string { return measure.Truncate(text, width, "…") }
