package expr

import (
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

type tokenKind uint8

const (
	tokenEnd tokenKind = iota
	tokenLiteral
	tokenName
	tokenSymbol
)

type token struct {
	kind   tokenKind
	text   string
	value  Value // of a literal
	offset int
}

// symbols has the longer of two symbols with the same start first.
var symbols = []string{"==", "!=", "<=", ">=", "&&", "||", "<", ">", "!", "(", ")", "[", "]", ",", ".", "*"}

var keywords = map[string]Value{
	"null": {}, "true": Boolean(true), "false": Boolean(false), "NaN": Num(math.NaN()), "Infinity": Num(math.Inf(1)),
}

var validName = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_-]*$`)

// lex splits source into tokens. The last one is tokenEnd.
func lex(source string) ([]token, error) {
	var (
		tokens   []token
		previous token
	)
	for rest := source; ; rest = rest[len(previous.text):] {
		rest = strings.TrimLeftFunc(rest, unicode.IsSpace)
		offset := len(source) - len(rest)
		if rest == "" {
			return append(tokens, token{offset: offset}), nil
		}
		next, problem := nextToken(rest, previous)
		if problem != "" {
			return nil, &Error{Phase: Lexing, Offset: offset, Message: problem}
		}
		next.offset = offset
		tokens, previous = append(tokens, next), next
	}
}

func nextToken(rest string, previous token) (t token, problem string) {
	switch c := rest[0]; {
	case c == '\'':
		return stringToken(rest)
	case c == '"':
		return t, "double quotes do not start a string; use single quotes"
	case c == '.' && !previous.endsOperand(), c == '-', c == '+', '0' <= c && c <= '9':
		text := word(rest, "")
		if n := parseNumber(text); !math.IsNaN(n) {
			return token{kind: tokenLiteral, text: text, value: Num(n)}, ""
		}
		return t, quote(text) + " is not a number"
	}
	if i := slices.IndexFunc(symbols, func(s string) bool { return strings.HasPrefix(rest, s) }); i >= 0 {
		return token{kind: tokenSymbol, text: symbols[i]}, ""
	}
	text := word(rest, ".")
	if v, ok := keywords[text]; ok && !previous.is(".") {
		return token{kind: tokenLiteral, text: text, value: v}, ""
	}
	if !validName.MatchString(text) {
		return t, "unexpected " + quote(text)
	}
	return token{kind: tokenName, text: text}, ""
}

// word returns the text before the next operator, space or character of stop. It has at least one byte.
func word(rest, stop string) string {
	end := strings.IndexFunc(rest[1:], func(r rune) bool {
		return unicode.IsSpace(r) || strings.ContainsRune("()[],!<>=&|", r) || strings.ContainsRune(stop, r)
	})
	if end < 0 {
		return rest
	}
	return rest[:end+1]
}

func stringToken(rest string) (t token, problem string) {
	for i := 1; i < len(rest); i++ {
		switch {
		case strings.HasPrefix(rest[i:], "''"):
			i++
		case rest[i] == '\'':
			return token{kind: tokenLiteral, text: rest[:i+1], value: Str(strings.ReplaceAll(rest[1:i], "''", "'"))}, ""
		}
	}
	return t, "the string has no closing quote"
}

func (t token) is(symbol string) bool { return t.kind == tokenSymbol && t.text == symbol }

func (t token) endsOperand() bool {
	return t.kind == tokenLiteral || t.kind == tokenName || t.is(")") || t.is("]") || t.is("*")
}
