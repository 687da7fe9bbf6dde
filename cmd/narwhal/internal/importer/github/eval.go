package github

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// Limits of one evaluation.
const (
	maxChoices    = 64
	maxOperations = 20_000
	maxExpression = 4 << 10
	maxValue      = 128 << 10
)

// segment is literal text, followed by an expression unless it ends the string.
type segment struct {
	text   draft.Text
	source string
	expr   actionlint.ExprNode
}

// parseTemplate splits a string that may contain ${{ }}.
func parseTemplate(s string) ([]segment, error) {
	var all []segment
	for {
		before, after, found := strings.Cut(s, "${{")
		if !found {
			return append(all, segment{text: draft.Lit(s)}), nil
		}
		lexer := actionlint.NewExprLexer(after[:min(len(after), maxExpression)])
		expr, err := actionlint.NewExprParser().Parse(lexer)
		if err != nil {
			return nil, errors.New("invalid expression: " + err.Message)
		}
		end := min(lexer.Offset(), len(after))
		all = append(all, segment{draft.Lit(before), strings.TrimSpace(strings.TrimSuffix(after[:end], "}}")), expr})
		s = after[end:]
	}
}

// soleExpression parses a string that consists of one ${{ }}. ok is false for any other string.
func soleExpression(s string) (expr segment, ok bool) {
	all, err := parseTemplate(strings.TrimSpace(s))
	if err != nil || len(all) != 2 || all[0].text+all[1].text != "" {
		return segment{}, false
	}
	return all[0], true
}

// evaluator evaluates an expression for one combination of a matrix. After an error, its results are meaningless.
type evaluator struct {
	job        *job
	matrix     value
	scenario   *scenario // set for the condition of a job that has a status function
	err        error
	operations int
}

func (e *evaluator) fail(t term, format string, args ...any) choices {
	if e.err == nil {
		e.err = fmt.Errorf(format, args...)
	}
	return only(t, value{})
}

// then replaces each choice with the choices that next returns for it.
func (e *evaluator) then(all choices, next func(term, value) choices) choices {
	var out choices
	for _, c := range all {
		out = append(out, next(c.term, c.value)...)
		if e.operations++; len(out) > maxChoices || e.operations > maxOperations || len(c.text) > maxValue {
			return e.fail(c.term, "the expression is too complex")
		}
	}
	return out
}

// each evaluates several expressions, and calls next with each combination of their values.
func (e *evaluator) each(t term, nodes []actionlint.ExprNode, done []value, next func(term, []value) choices) choices {
	if len(nodes) == 0 {
		return next(t, done)
	}
	return e.then(e.eval(t, nodes[0]), func(t term, v value) choices {
		return e.each(t, nodes[1:], append(slices.Clip(done), v), next)
	})
}

// eval returns the values of n in the builds that match t.
func (e *evaluator) eval(t term, n actionlint.ExprNode) choices {
	if e.err != nil {
		return only(t, value{})
	}
	switch n := n.(type) {
	case *actionlint.NullNode:
		return only(t, value{})
	case *actionlint.BoolNode:
		return only(t, boolOf(n.Value))
	case *actionlint.IntNode:
		return only(t, numberOf(float64(n.Value)))
	case *actionlint.FloatNode:
		return only(t, numberOf(n.Value))
	case *actionlint.StringNode:
		return only(t, stringOf(draft.Lit(n.Value)))
	case *actionlint.NotOpNode:
		return negate(e.then(e.eval(t, n.Operand), truth))
	case *actionlint.LogicalOpNode:
		return e.logical(t, n)
	case *actionlint.CompareOpNode:
		return e.each(t, []actionlint.ExprNode{n.Left, n.Right}, nil, func(t term, v []value) choices {
			return e.compare(t, n.Kind, v[0], v[1])
		})
	case *actionlint.FuncCallNode:
		return e.call(t, n)
	}
	return e.access(t, n, nil)
}

// access evaluates n, and then reads the properties in path.
func (e *evaluator) access(t term, n actionlint.ExprNode, path []string) choices {
	switch n := n.(type) {
	case *actionlint.VariableNode:
		return e.context(t, strings.ToLower(n.Name), path)
	case *actionlint.ObjectDerefNode:
		return e.access(t, n.Receiver, append([]string{strings.ToLower(n.Property)}, path...))
	case *actionlint.ArrayDerefNode:
		context, ok := n.Receiver.(*actionlint.VariableNode)
		if ok && strings.EqualFold(context.Name, "needs") && slices.Equal(path, []string{"result"}) {
			return e.needResults(t)
		}
		return e.fail(t, "the filter .* has no equivalent")
	case *actionlint.IndexAccessNode:
		return e.then(e.eval(t, n.Index), func(t term, index value) choices {
			if !index.known() {
				return e.fail(t, "the index is not known before the build")
			}
			return e.access(t, n.Operand, append([]string{strings.ToLower(string(index.text))}, path...))
		})
	}
	return e.then(e.eval(t, n), func(t term, v value) choices { return only(t, v.at(path)) })
}

func (v value) at(path []string) value {
	for _, key := range path {
		v = v.get(key)
	}
	return v
}

func (e *evaluator) logical(t term, n *actionlint.LogicalOpNode) choices {
	return e.then(e.eval(t, n.Left), func(t term, left value) choices {
		return e.then(truth(t, left), func(t term, is value) choices {
			switch {
			case is.truthy() == (n.Kind == actionlint.LogicalOpNodeKindAnd):
				return e.eval(t, n.Right)
			case !is.truthy() && !left.known():
				return only(t, stringOf(""))
			}
			return only(t, left)
		})
	})
}

// truth converts a value to a boolean.
func truth(t term, v value) choices {
	if v.known() {
		return only(t, boolOf(v.truthy()))
	}
	return negate(match(t, test{subject: v.text}))
}

func negate(all choices) choices {
	for i := range all {
		all[i].value = boolOf(!all[i].truthy())
	}
	return all
}

func (e *evaluator) compare(t term, op actionlint.CompareOpNodeKind, a, b value) choices {
	switch {
	case op == actionlint.CompareOpNodeKindNotEq:
		return negate(e.compare(t, actionlint.CompareOpNodeKindEq, a, b))
	case a.known() && b.known():
		order, ok := a.compare(b)
		return only(t, boolOf(ok && map[actionlint.CompareOpNodeKind]bool{
			actionlint.CompareOpNodeKindEq: order == 0, actionlint.CompareOpNodeKindLess: order < 0,
			actionlint.CompareOpNodeKindLessEq: order <= 0, actionlint.CompareOpNodeKindGreater: order > 0,
			actionlint.CompareOpNodeKindGreaterEq: order >= 0,
		}[op]))
	case op != actionlint.CompareOpNodeKindEq:
		return e.fail(t, "%s needs values that are known before the build", op)
	case a.known():
		a, b = b, a
	}
	if b.kind != stringKind && b.kind != nullKind && (b.kind != numberKind || b.number() == 0) {
		return e.fail(t, "GitHub converts the string to a number to compare it with %s", b.text)
	}
	return match(t, test{subject: a.text, operand: b.text})
}

// match returns the result of a test whose subject or operand has references.
func match(t term, c test) choices {
	operand, known := c.operand.Literal()
	if !known || c.anyStart {
		return outcomes(t, c)
	}
	start := strings.ToLower(pieces(c.subject)[0])
	possible := anyEvent
	switch lower := strings.ToLower(operand); {
	case operand == "" && c.anyEnd, c.anyEnd && strings.HasPrefix(start, lower):
		return only(t, boolOf(true))
	case !strings.HasPrefix(lower, start):
		possible = 0
	case c.subject == ref(ownerParameter) && operand != "":
		c.subject, c.operand, c.anyEnd = ref(repoVariable), c.operand+choose[draft.Text](c.anyEnd, "", "/"), true
	case c.subject == ref(refVariable) && strings.HasPrefix(operand, "refs/heads/"):
		possible = onPush | onManual | onSchedule
	case c.subject == ref(refVariable) && strings.HasPrefix(operand, "refs/tags/"):
		possible = onTag | onManual
	}
	return append(outcomes(t.on(possible), c), only(t.on(^possible), boolOf(false))...)
}

// outcomes returns true for the builds in t that pass a test, and false for the others.
func outcomes(t term, c test) choices {
	return append(only(t.and(c), boolOf(true)), only(t.and(c.not()), boolOf(false))...)
}

// template returns the values of a string. If the string is one expression, they keep their type.
func (e *evaluator) template(t term, all []segment) choices {
	if len(all) == 2 && all[0].text == "" && all[1].text == "" {
		return e.eval(t, all[0].expr)
	}
	out := only(t, stringOf(""))
	for _, s := range all {
		out = e.concat(out, func(t term) choices { return only(t, stringOf(s.text)) })
		if s.expr != nil {
			out = e.concat(out, func(t term) choices { return e.eval(t, s.expr) })
		}
	}
	return out
}

func (e *evaluator) concat(all choices, next func(term) choices) choices {
	return e.then(all, func(t term, left value) choices {
		return e.then(next(t), func(t term, right value) choices { return only(t, stringOf(left.text+right.text)) })
	})
}

// within returns the choices that apply to the builds in t.
func within(t term, all choices) choices {
	var out choices
	for _, c := range all {
		both := t.on(c.events).after(c.statuses)
		for _, test := range c.tests {
			both = both.and(test)
		}
		out = append(out, only(both, c.value)...)
	}
	return out
}

// format implements format(). Arguments are not searched for placeholders.
func format(pattern string, args []value) draft.Text {
	pairs := []string{"{{", "{", "}}", "}"}
	for i, arg := range args {
		pairs = append(pairs, "{"+strconv.Itoa(i)+"}", string(arg.text))
	}
	return draft.Text(strings.NewReplacer(pairs...).Replace(pattern))
}
