// Package dotenv parses the .env files that "narwhal run --secret-file" reads.
//
// Invariant: values are literal, and errors contain no part of the file. The dotenv libraries expand $NAME and
// backslash escapes and quote the input in their errors, which would corrupt or print a secret.
// Start reading at Parse.
package dotenv

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

var (
	exportPrefix = lazyregexp.New(`^export[ \t]+`)
	comment      = lazyregexp.New(`[ \t]#`)
	assignment   = lazyregexp.New(`^\s*(export\s+)?[A-Za-z_]\w*\s*=\s*["']`)
)

// Parse returns the variables of a file with one NAME=value a line. The last assignment of a name wins.
// An error starts with name:line.
func Parse(name string, data []byte) (map[string]string, error) {
	values := make(map[string]string)
	lines := textfile.Lines(data)
	for n := 0; n < len(lines); n++ {
		line := strings.TrimLeftFunc(lines[n], unicode.IsSpace)
		if line == "" || line[0] == '#' {
			continue
		}
		if strings.ContainsRune(line, 0) {
			return nil, fmt.Errorf("%s:%d: found a NUL byte; save the file as UTF-8", name, n+1)
		}
		key, rest, ok := strings.Cut(line, "=")
		if key = exportPrefix.ReplaceAllString(strings.TrimSpace(key), ""); !ok || key == "" {
			return nil, fmt.Errorf("%s:%d: want NAME=value", name, n+1)
		}
		first := strings.TrimLeftFunc(rest, unicode.IsSpace)
		if first == "" || first[0] != '"' && first[0] != '\'' {
			values[key] = unquoted(rest)
			continue
		}
		value, used, ok := quoted(first, lines[n+1:])
		if !ok {
			return nil, fmt.Errorf("%s:%d: the quote is not closed", name, n+1)
		}
		values[key], n = value, n+used
	}
	return values, nil
}

// unquoted removes a comment and the surrounding whitespace. A # starts a comment only after a space or a tab.
func unquoted(text string) string {
	if at := comment.FindStringIndex(text); at != nil {
		text = text[:at[0]]
	}
	return strings.TrimSpace(text)
}

// quoted returns the value that starts with the quote at first[0], and how many of the following lines it spans.
func quoted(first string, following []string) (value string, used int, ok bool) {
	quote, line := first[0], first[1:]
	var b strings.Builder
	for ; ; used++ {
		if end := closingQuote(line, quote, used == 0); end >= 0 {
			// In NAME="x" the last quote belongs to that variable, so this value's quote is missing.
			stolen := used > 0 && assignment.MatchString(line[:end]) && strings.IndexByte(line, quote) < end
			return b.String() + line[:end], used, !stolen
		}
		if used == len(following) {
			return "", 0, false
		}
		b.WriteString(line + "\n")
		line = following[used]
	}
}

// closingQuote returns the index of the first quote that is followed only by whitespace or a comment, or -1.
// Other quotes are part of the value, so JSON needs no escaping.
func closingQuote(line string, quote byte, firstLine bool) int {
	for i := range len(line) {
		if line[i] != quote {
			continue
		}
		rest := strings.TrimLeftFunc(line[i+1:], unicode.IsSpace)
		escaped := i > 0 && line[i-1] == '\\' && strings.IndexByte(rest, quote) >= 0
		spaced := len(rest) < len(line[i+1:])
		if rest == "" || rest[0] == '#' && !escaped && (spaced || firstLine && strings.Count(line, string(quote)) == 1) {
			return i
		}
	}
	return -1
}
