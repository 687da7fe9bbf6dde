package source

import (
	"errors"
	"iter"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/shellparse"
)

// ParseShell parses a script as bash.
func ParseShell(script string) (*syntax.File, error) {
	const limit = 20_000 // bounds the parser's recursion
	if strings.Count(script, "(")+strings.Count(script, "{") > limit {
		return nil, errors.New("the script is too complex")
	}
	return shellparse.Parse(syntax.NewParser(), strings.NewReader(script))
}

// ShellText returns the text of a node of a parsed script.
func ShellText(script string, n syntax.Node) string {
	end := min(int(n.End().Offset()), len(script))
	return script[min(int(n.Pos().Offset()), end):end]
}

// Identifier returns the letters, digits and underscores at the start of s.
func Identifier(s string) string {
	end := strings.IndexFunc(s, func(c rune) bool {
		return c != '_' && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z')
	})
	if end < 0 {
		return s
	}
	return s[:end]
}

// Variables yields the offset and the name of each $NAME, ${NAME and ${#NAME in s.
func Variables(s string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for i := range len(s) {
			if s[i] != '$' {
				continue
			}
			rest := strings.TrimPrefix(strings.TrimPrefix(s[i+1:], "{#"), "{")
			if name := Identifier(rest); draft.IsVariableName(name) && !yield(i, name) {
				return
			}
		}
	}
}
