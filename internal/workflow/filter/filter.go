// Package filter implements the patterns of a workflow's filters for branches, tags and paths.
//
// Invariant: matching takes time linear in the length of the name, whatever the pattern.
//
// Start reading at Regexp.
package filter

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// token matches the next part of a pattern.
var token = lazyregexp.New(`(?s)^(?:\*\*/|\*\*|\[[^\]]+\]|\\.|.)`)

var wildcards = map[string]string{"**/": `(.*\/)?`, "**": ".*", "*": `[^\/]*`}

// Regexp converts a pattern without its leading ! to an unanchored POSIX regular expression, in which slashes are
// escaped. In a pattern, * matches no slash, ** matches anything, and ? and + repeat the previous character or class.
func Regexp(pattern string) (string, error) {
	var out strings.Builder
	repeatable := false
	for pattern != "" {
		part := token.FindString(pattern)
		pattern = pattern[len(part):]
		wildcard, isWildcard := wildcards[part]
		repeats := part == "?" || part == "+"
		switch {
		case isWildcard:
			out.WriteString(wildcard)
		case repeats && !repeatable:
			return "", fmt.Errorf(`%s must follow a character; write \%[1]s to match it`, part)
		case repeats:
			out.WriteString(part)
		case part == "[":
			return "", errors.New(`[ must start a class such as [0-9]; write \[ to match it`)
		case part == `\`:
			return "", errors.New(`\ must precede the character that it escapes`)
		case part[0] == '[':
			out.WriteString("[" + quote(part[1:len(part)-1]) + "]")
		default:
			out.WriteString(quote(strings.TrimPrefix(part, `\`)))
		}
		repeatable = !isWildcard && !repeats
	}
	if _, err := regexp.CompilePOSIX(out.String()); err != nil {
		return "", err
	}
	return out.String(), nil
}

// Example returns a name that matches a valid pattern without a leading !.
func Example(pattern string) string {
	var name strings.Builder
	for pattern != "" {
		part := token.FindString(pattern)
		pattern = pattern[len(part):]

		switch {
		case part == "?" || part == "+" || part == "**/":
		case part[0] == '*':
			name.WriteString("1")
		case part[0] == '[' && len(part) > 1:
			name.WriteRune([]rune(part)[1])
		default:
			name.WriteString(strings.TrimPrefix(part, `\`))
		}
	}
	return name.String()
}

func quote(text string) string { return strings.ReplaceAll(regexp.QuoteMeta(text), "/", `\/`) }

// List is the patterns of one filter.
type List []entry

type entry struct {
	matcher *regexp.Regexp
	negated bool
	parents func() (*regexp.Regexp, error) // see compileParents
}

// Compile parses the patterns of a filter.
func Compile(patterns []string) (List, error) {
	list := make(List, len(patterns))
	for i, pattern := range patterns {
		text, negated := strings.CutPrefix(pattern, "!")
		source, err := Regexp(text)
		if err == nil {
			list[i].matcher, err = regexp.Compile("(?s)^" + source + "$")
		}
		if err != nil {
			return nil, fmt.Errorf("invalid pattern %.100q: %w", pattern, err)
		}
		list[i].negated = negated
		list[i].parents = sync.OnceValues(func() (*regexp.Regexp, error) { return compileParents(text) })
	}
	return list, nil
}

// Match reports whether the last pattern that matches all of name has no leading !.
func (l List) Match(name string) (matched bool) {
	for _, e := range l {
		if e.negated == matched && e.matcher.MatchString(name) {
			matched = !e.negated
		}
	}
	return matched
}
