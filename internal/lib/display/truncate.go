package display

import (
	"strings"
	"unicode/utf8"
)

// Ellipsis ends truncated text.
const Ellipsis = "…"

// Truncate returns text as valid UTF-8 of at most limit bytes. Longer text is cut between two characters and ends in
// Ellipsis, even if the limit has no room for that.
func Truncate(text string, limit int) string {
	fits := len(text) <= limit
	text = strings.ToValidUTF8(text[:min(len(text), max(limit, 0)+utf8.UTFMax)], "\ufffd")
	if fits && len(text) <= limit {
		return text
	}

	end := min(len(text), max(limit-len(Ellipsis), 0))
	for end < len(text) && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + Ellipsis
}

// TruncateChars is Truncate for a positive limit in characters, such as a forge sets.
func TruncateChars(text string, limit int) string {
	chars := []rune(text)
	if len(chars) <= limit {
		return string(chars)
	}
	return string(chars[:limit-1]) + Ellipsis
}
