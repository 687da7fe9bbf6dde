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

// Split returns the parts of a template: literal text at the even indexes, and the source of an expression at the odd
// ones. An expression without its closing braces is literal text.
func Split(template string) []string {
	var parts []string
	for {
		literal, inner, _ := strings.Cut(template, opening)
		end := findClosing(inner)
		if end < 0 {
			return append(parts, template)
		}
		parts, template = append(parts, literal, strings.TrimSpace(inner[:end])), inner[end+len(closing):]
	}
}

// Rewrite returns the source of an expression with other operands in place of its references. An invalid expression
// is returned as it is.
//
// replace gets each reference, in which the filter .* is the key "*". It returns an operand, and the number of the
// reference's parts that the operand stands for. If that is 0, the reference does not change.
func Rewrite(source string, replace func(Reference) (operand string, parts int)) string {
	tokens, err := lex(source)
	if err != nil {
		return source
	}
	var out strings.Builder
	copied := 0
	for i, t := range tokens {
		if t.kind != tokenName || i > 0 && tokens[i-1].is(".") || tokens[i+1].is("(") {
			continue
		}
		ref, ends := referenceAt(tokens, i)
		operand, parts := replace(ref)
		if parts == 0 {
			continue
		}
		last, next := tokens[ends[parts-1]], tokens[ends[parts-1]+1]
		if e, err := Parse(operand, nil); err == nil && e.op == opLiteral && (next.is(".") || next.is("[")) {
			operand = "(" + operand + ")" // a literal has no members
		}
		out.WriteString(source[copied:t.offset] + operand)
		copied = last.offset + len(last.text)
	}
	return out.String() + source[copied:]
}

// referenceAt returns the reference that starts at a token, and the index of the last token of each of its parts.
func referenceAt(tokens []token, i int) (ref Reference, ends []int) {
	var p parser
	ref, ends = Reference{p.context(tokens[i]).name}, []int{i}
	for {
		switch rest := tokens[i+1:]; {
		case rest[0].is(".") && (rest[1].kind == tokenName || rest[1].is("*")):
			ref, i = append(ref, rest[1].text), i+2
		case rest[0].is("[") && rest[1].kind == tokenLiteral && rest[1].value.kind == String && rest[2].is("]"):
			ref, i = append(ref, rest[1].value.text), i+3
		default:
			return ref, ends
		}
		ends = append(ends, i)
	}
}
