package condition

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

const maxExpression = 4096 // bytes

// Expression returns the builds for which an expression is true. It accepts GitLab's "rules:if" and the comparisons
// of Woodpecker's "evaluate". variable returns the value of a variable in builds of an event.
func (c Comparer) Expression(text string, variable func(Event, string) draft.Text) (Set, error) {
	if len(text) > maxExpression {
		return Set{}, fmt.Errorf("the expression is longer than %d bytes", maxExpression)
	}
	var s Set
	for e := range events {
		resolve := func(name string) draft.Text { return e.Resolve(variable(e, name)) }
		p := parser{Comparer: c, rest: text, variable: resolve}
		if s[e] = p.or(); strings.TrimSpace(p.rest) != "" {
			p.unexpected()
		}
		if p.err != nil {
			return Set{}, p.err
		}
	}
	return s, nil
}

type parser struct {
	Comparer
	rest     string
	variable func(name string) draft.Text
	err      error
}

func (p *parser) unexpected() {
	p.keep(nil, fmt.Errorf("the expression is not supported from %s", draft.Quote(cmp.Or(p.rest, "its end"))))
}

// keep returns f. If err is the first error, it records it and ends the input.
func (p *parser) keep(f Formula, err error) Formula {
	if err != nil && p.err == nil {
		p.err, p.rest = err, ""
	}
	return f
}

// accept consumes the next token if it is one of tokens.
func (p *parser) accept(tokens ...string) bool {
	p.rest = strings.TrimSpace(p.rest)
	for _, token := range tokens {
		rest, ok := strings.CutPrefix(p.rest, token)
		if ok && (source.Identifier(token) == "" || source.Identifier(rest) == "") {
			p.rest = rest
			return true
		}
	}
	return false
}

func (p *parser) or() Formula {
	f := p.and()
	for p.accept("||", "or") {
		f = f.Or(p.and())
	}
	return f
}

func (p *parser) and() Formula {
	f := p.unary()
	for p.accept("&&", "and") {
		f = f.And(p.unary())
	}
	return f
}

func (p *parser) unary() Formula {
	if p.accept("!", "not") {
		return p.unary().Not()
	}
	if !p.accept("(") {
		return p.comparison(p.operand())
	}
	f := p.or()
	if !p.accept(")") {
		p.unexpected()
	}
	return f
}

func (p *parser) comparison(left draft.Text) Formula {
	switch {
	case p.accept("=="):
		return p.keep(p.Equal(left, p.operand()))
	case p.accept("!="):
		return p.keep(p.Equal(left, p.operand())).Not()
	case p.accept("=~"):
		return p.keep(p.Search(left, p.slashed()))
	case p.accept("!~"):
		return p.keep(p.Search(left, p.slashed())).Not()
	case p.accept("not"):
		return p.comparison(left).Not()
	case p.accept("matches"):
		return p.keep(p.Search(left, p.literal()))
	case p.accept("contains"):
		return p.keep(p.Search(left, regexp.QuoteMeta(p.literal())))
	case p.accept("startsWith"):
		return p.keep(p.Search(left, "^"+regexp.QuoteMeta(p.literal())))
	case p.accept("endsWith"):
		return p.keep(p.Search(left, regexp.QuoteMeta(p.literal())+"$"))
	case p.accept("in"):
		var f Formula
		for more := p.accept("["); more; more = p.accept(",") {
			f = f.Or(p.keep(p.Equal(left, p.operand())))
		}
		if !p.accept("]") {
			p.unexpected()
		}
		return f
	}
	return p.NotEmpty(left)
}

// operand reads a string or a variable. null is the empty string, because narwhal's variables are never unset.
func (p *parser) operand() draft.Text {
	if p.accept("null", "nil") {
		return ""
	}
	for _, quote := range []string{`"`, "'"} {
		if p.accept(quote) {
			text, rest, closed := strings.Cut(p.rest, quote)
			unescaped := text
			if p.Escapes {
				unescaped, text = strings.ReplaceAll(text, `\\`, ""), strings.ReplaceAll(text, `\\`, `\`)
			}
			if p.rest = rest; !closed || strings.Contains(unescaped, `\`) {
				p.keep(nil, fmt.Errorf("the string %s has a backslash or no closing quote", draft.Quote(text)))
			}
			return draft.Lit(text)
		}
	}
	p.accept("$")
	name := source.Identifier(p.rest)
	if !draft.IsVariableName(name) || name == "true" || name == "false" {
		p.unexpected()
		return ""
	}
	p.rest = p.rest[len(name):]
	return p.variable(name)
}

func (p *parser) literal() string {
	text, ok := p.operand().Literal()
	if !ok {
		p.keep(nil, fmt.Errorf("the pattern %s is not a constant", draft.Quote(text)))
	}
	return text
}

// slashed reads /expression/flags, or a string or variable that has this form.
func (p *parser) slashed() string {
	var text string
	if p.accept("/") {
		end := 0
		for ; end < len(p.rest) && p.rest[end] != '/'; end++ {
			if p.rest[end] == '\\' {
				end++
			}
		}
		end = min(end+1, len(p.rest))
		end += len(source.Identifier(p.rest[end:]))
		text, p.rest = "/"+p.rest[:end], p.rest[end:]
	} else {
		text = p.literal()
	}
	expression, ok := Unslash(text)
	if !ok {
		p.keep(nil, fmt.Errorf("%s is not a regular expression of the form /…/", draft.Quote(text)))
	}
	return expression
}

// Unslash returns the regular expression in /expression/flags, or false if s has another form.
func Unslash(s string) (string, bool) {
	end := strings.LastIndexByte(s, '/')
	if end < 1 || s[0] != '/' || strings.Trim(s[end+1:], "ismU") != "" {
		return "", false
	}
	if flags := s[end+1:]; flags != "" {
		return "(?" + flags + ")" + s[1:end], true
	}
	return s[1:end], true
}
