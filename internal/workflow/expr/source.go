package expr

// This file edits the text of expressions and templates.

import "strings"

// Length returns the length of the ${{ … }} at the start of text, or 0 if there is none or it is not closed.
func Length(text string) int {
	inner, ok := strings.CutPrefix(text, opening)
	if !ok {
		return 0
	}
	if end := findClosing(inner); end >= 0 {
		return len(opening) + end + len(closing)
	}
	return 0
}

// Escape returns a template whose value is text.
func Escape(text string) string {
	return strings.ReplaceAll(text, opening, opening+" '"+opening+"' "+closing)
}

// Literal returns the expression for a scalar.
func Literal(v Value) string {
	switch v.kind {
	case String:
		return "'" + strings.ReplaceAll(v.text, "'", "''") + "'"
	case Null:
		return "null"
	}
	return v.String()
}

// ReplaceMembers replaces each CONTEXT.NAME and CONTEXT['NAME'] in an expression for which replace returns true. It
// returns an invalid expression unchanged.
func ReplaceMembers(source, context string, replace func(name string) (Value, bool)) string {
	tokens, err := lex(source)
	if err != nil {
		return source
	}
	var b strings.Builder
	copied := 0
	for i, t := range tokens {
		if t.kind != tokenName || !strings.EqualFold(t.text, context) || i > 0 && tokens[i-1].is(".") {
			continue
		}
		if name, end := memberAt(tokens[i+1:]); end > 0 {
			if v, ok := replace(name); ok {
				b.WriteString(source[copied:t.offset] + "(" + Literal(v) + ")")
				copied = end
			}
		}
	}
	return b.String() + source[copied:]
}

// memberAt returns the name in a leading .NAME or ['NAME'], and the offset of its end. end is 0 if there is none.
func memberAt(tokens []token) (name string, end int) {
	switch {
	case len(tokens) > 1 && tokens[0].is(".") && tokens[1].kind == tokenName:
		return tokens[1].text, tokens[1].offset + len(tokens[1].text)
	case len(tokens) > 2 && tokens[0].is("[") && tokens[1].kind == tokenLiteral && tokens[2].is("]"):
		return tokens[1].value.String(), tokens[2].offset + 1
	}
	return "", 0
}
