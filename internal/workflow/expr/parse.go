// Package expr implements the expression language of GitHub Actions, and the templates that embed it as ${{ … }}.
//
// An unevaluated part of a workflow is a Value whose strings may contain expressions. The reader checks each string
// with Parse or ParseTemplate. The planner and the supervisor evaluate it with a Scope.
//
// Invariant: evaluation is pure except for Scope.HashFiles, and its time and memory are limited. The result of an
// expression is never evaluated again.
//
// Start reading at Scope.
package expr

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/lib/display"
)

// GitHub's limits for one expression.
const (
	maxLength = 21000
	maxDepth  = 50
)

// Phase is the stage at which an expression fails.
type Phase string

// The phases.
const (
	Lexing     Phase = "lexing"
	Parsing    Phase = "parsing"
	Evaluation Phase = "evaluation"
)

// Error describes an expression that is invalid or cannot be evaluated.
type Error struct {
	Phase   Phase
	Offset  int // in bytes, from the start of the parsed text
	Message string
}

func (e *Error) Error() string { return e.Message }

// Names lists what an expression may use at its place in a file. A nil *Names allows everything.
type Names struct {
	Contexts  []string
	Status    bool // always, cancelled, failure and success
	HashFiles bool
	// StatusOfJobs accepts arguments of success and failure, as GitHub does in a job's condition. A Scope rejects them.
	StatusOfJobs bool
}

// Expr is a parsed expression.
type Expr struct {
	op    operation
	name  string // of a context, a function in lower case, or a comparison
	value Value
	args  []*Expr
	depth int
}

type operation uint8

const (
	opLiteral operation = iota
	opContext
	opCall
	opIndex  // args[0][args[1]]
	opFilter // args[0].*
	opNot
	opCompare
	opAnd
	opOr
)

// Parse parses an expression without its ${{ }}. An empty one is null. The error is an *Error.
func Parse(source string, names *Names) (*Expr, error) {
	if utf8.RuneCountInString(source) > maxLength {
		return nil, &Error{Phase: Parsing, Message: fmt.Sprintf("the expression has more than %d characters", maxLength)}
	}
	tokens, err := lex(source)
	if err != nil {
		return nil, err
	}
	if len(tokens) == 1 {
		return &Expr{}, nil
	}
	p := parser{tokens: tokens, names: names}
	e := p.binary(0)
	if p.peek().kind != tokenEnd {
		p.unexpected()
	}
	if p.err != nil {
		return nil, p.err
	}
	return e, nil
}

// parser keeps its first error, and then sees only the end of the input.
type parser struct {
	tokens  []token
	names   *Names
	nesting int
	err     *Error
}

func (p *parser) peek() token { return p.tokens[0] }

func (p *parser) next() token {
	t := p.tokens[0]
	if t.kind != tokenEnd {
		p.tokens = p.tokens[1:]
	}
	return t
}

func (p *parser) accept(symbol string) bool {
	found := p.peek().is(symbol)
	if found {
		p.next()
	}
	return found
}

func (p *parser) expect(symbol string) {
	if !p.accept(symbol) {
		p.unexpected()
	}
}

func (p *parser) fail(at token, message string) *Expr {
	if p.err == nil {
		p.err = &Error{Phase: Parsing, Offset: at.offset, Message: message}
	}
	p.tokens = p.tokens[len(p.tokens)-1:]
	return &Expr{}
}

func (p *parser) unexpected() *Expr {
	if t := p.peek(); t.kind != tokenEnd {
		return p.fail(t, "unexpected "+quote(t.text))
	}
	return p.fail(p.peek(), "the expression is incomplete")
}

func (p *parser) tooDeep() *Expr {
	return p.fail(p.peek(), fmt.Sprintf("the expression has more than %d levels of nesting", maxDepth))
}

func (p *parser) node(op operation, name string, args ...*Expr) *Expr {
	e := &Expr{op: op, name: name, args: args}
	for _, arg := range args {
		e.depth = max(e.depth, arg.depth+1)
	}
	if e.depth >= maxDepth {
		return p.tooDeep()
	}
	return e
}

// levels lists the binary operators, from the loosest binding.
var levels = []struct {
	op      operation
	symbols []string
}{{opOr, []string{"||"}}, {opAnd, []string{"&&"}}, {opCompare, []string{"==", "!="}}, {opCompare, []string{"<", "<=", ">", ">="}}}

func (p *parser) binary(level int) *Expr {
	if level == len(levels) {
		return p.unary()
	}
	op, left := levels[level].op, p.binary(level+1)
	for slices.ContainsFunc(levels[level].symbols, p.peek().is) {
		symbol := p.next().text
		right := p.binary(level + 1)
		if op == opCompare {
			left = p.node(op, symbol, left, right)
		} else { // a chain of && or || is one level deep
			left = p.node(op, "", append(left.operands(op), right.operands(op)...)...)
		}
	}
	return left
}

func (e *Expr) operands(op operation) []*Expr {
	if e.op == op {
		return e.args
	}
	return []*Expr{e}
}

func (p *parser) unary() *Expr {
	p.nesting++
	defer func() { p.nesting-- }()
	switch {
	case p.nesting > maxDepth:
		return p.tooDeep()
	case p.accept("!"):
		return p.node(opNot, "", p.unary())
	case p.peek().kind == tokenLiteral:
		return &Expr{value: p.next().value}
	case p.accept("("):
		e := p.binary(0)
		p.expect(")")
		return p.members(e)
	case p.peek().kind != tokenName:
		return p.unexpected()
	}
	name := p.next()
	if p.accept("(") {
		return p.members(p.call(name))
	}
	return p.members(p.context(name))
}

// members parses the indexes that follow e.
func (p *parser) members(e *Expr) *Expr {
	for {
		switch {
		case p.accept("."):
			e = p.property(e)
		case !p.accept("["):
			return e
		case p.accept("*"):
			e = p.node(opFilter, "", e)
			p.expect("]")
		default:
			e = p.node(opIndex, "", e, p.binary(0))
			p.expect("]")
		}
	}
}

func (p *parser) property(e *Expr) *Expr {
	switch {
	case p.accept("*"):
		return p.node(opFilter, "", e)
	case p.peek().kind == tokenName:
		return p.node(opIndex, "", e, &Expr{value: Str(p.next().text)})
	}
	return p.unexpected()
}

func (p *parser) context(t token) *Expr {
	has := func(name string) bool {
		return p.names == nil || slices.ContainsFunc(p.names.Contexts, func(c string) bool { return strings.EqualFold(c, name) })
	}
	name := strings.ToLower(t.text)
	if slices.Contains([]string{"gitea", "forge", "forgejo"}, name) && has("github") {
		name = "github"
	}
	switch {
	case has(name):
		return &Expr{op: opContext, name: name}
	case len(p.names.Contexts) == 0:
		return p.fail(t, quote(t.text)+" is not available: no context can be used here")
	}
	return p.fail(t, quote(t.text)+" is not available here; use one of "+strings.Join(p.names.Contexts, ", "))
}

func (p *parser) call(t token) *Expr {
	name := strings.ToLower(t.text)
	f, known := functions[name]
	switch {
	case !known:
		return p.fail(t, "unknown function "+quote(t.text))
	case p.names != nil && f.status && !p.names.Status:
		return p.fail(t, t.text+"() is available only in a condition")
	case p.names != nil && name == "hashfiles" && !p.names.HashFiles:
		return p.fail(t, t.text+"() is available only in a step")
	}
	if p.names != nil && p.names.StatusOfJobs && (name == "success" || name == "failure") {
		f.maxArgs = maxArgs
	}
	var args []*Expr
	if !p.accept(")") {
		for more := true; more; more = p.accept(",") {
			args = append(args, p.binary(0))
		}
		p.expect(")")
	}
	if len(args) < f.minArgs || len(args) > f.maxArgs || name == "case" && len(args)%2 == 0 {
		return p.fail(t, fmt.Sprintf("%s() cannot take %d arguments; use %s", t.text, len(args), f.usage))
	}
	return p.node(opCall, name, args...)
}

// quote quotes the start of a text for a message.
func quote(text string) string {
	const maxQuoted = 60
	return strconv.Quote(display.Truncate(text, maxQuoted))
}
