package expr

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	opening = "${{"
	closing = "}}"
)

// Template is a parsed string in which each ${{ … }} is an expression.
type Template struct {
	source string
	parts  []*Expr // the text between expressions is a literal
}

// HasExpression reports whether a string or key in v contains an expression.
func HasExpression(v Value) bool {
	if v.isScalar() {
		return strings.Contains(v.text, opening)
	}
	return slices.ContainsFunc(v.group.items, HasExpression) ||
		slices.ContainsFunc(v.group.keys, func(key string) bool { return strings.Contains(key, opening) })
}

// IsInsert reports whether a key is ${{ insert }}, which adds the members of its value to the enclosing mapping.
func IsInsert(key string) bool {
	inner, opened := strings.CutPrefix(key, opening)
	inner, closed := strings.CutSuffix(inner, closing)
	return opened && closed && strings.TrimSpace(inner) == "insert"
}

// ParseTemplate parses a string. The error is an *Error.
func ParseTemplate(text string, names *Names) (*Template, error) {
	t := &Template{source: text}
	for rest := text; rest != ""; {
		literal, inner, found := strings.Cut(rest, opening)
		if literal != "" {
			t.parts = append(t.parts, &Expr{value: Str(literal)})
		}
		if !found {
			break
		}
		offset, end := len(text)-len(inner), findClosing(inner)
		if end < 0 {
			return nil, &Error{Parsing, offset - len(opening), "the expression has no closing }}"}
		}
		if strings.TrimSpace(inner[:end]) == "" {
			return nil, &Error{Parsing, offset - len(opening), "the expression is empty"}
		}
		e, err := Parse(inner[:end], names)
		if failure, ok := errors.AsType[*Error](err); ok {
			failure.Offset += offset
			return nil, failure
		}
		t.parts, rest = append(t.parts, e), inner[end+len(closing):]
	}
	return t, nil
}

// findClosing returns the position of the first }} that is not in a string, or -1.
func findClosing(text string) int {
	inString := false
	for i := range len(text) {
		if text[i] == '\'' {
			inString = !inString
		} else if !inString && strings.HasPrefix(text[i:], closing) {
			return i
		}
	}
	return -1
}

// ParseCondition parses the value of "if", in which ${{ }} is optional. Unless the condition calls a status function,
// it also requires success(). The error is an *Error.
func ParseCondition(text string, names *Names) (*Template, error) {
	t := &Template{source: text}
	if strings.Contains(text, opening) {
		var err error
		if t, err = ParseTemplate(text, names); err != nil {
			return nil, err
		}
	} else if strings.TrimSpace(text) != "" {
		e, err := Parse(text, names)
		if err != nil {
			return nil, err
		}
		t.parts = []*Expr{e}
	}
	return t, nil
}

// IsMixed reports whether the template has more than one part. Its value is then a string, so as a condition it holds
// whatever its expressions return, unless all are empty.
func (t *Template) IsMixed() bool { return len(t.parts) > 1 }

// CallsStatus reports whether the template calls a status function.
func (t *Template) CallsStatus() bool { return slices.ContainsFunc(t.parts, (*Expr).callsStatus) }

func (e *Expr) callsStatus() bool {
	return e.op == opCall && functions[e.name].status || slices.ContainsFunc(e.args, (*Expr).callsStatus)
}

// Condition evaluates the value of "if". An empty one is success().
func (s Scope) Condition(text string) (bool, error) {
	t, err := ParseCondition(text, nil)
	if err != nil {
		return false, describe(text, err)
	}
	if !t.CallsStatus() && !s.Status.Success || len(t.parts) == 0 {
		return s.Status.Success, nil
	}

	v, err := s.conditionEvaluator(t).template(t)
	if errors.Is(err, errUnknown) && !t.IsMixed() { // the other operands may decide it
		truth, err := s.Decide(t, nil)
		return truth == True, err
	}
	return v.Truthy(), err
}

// Text replaces the expressions in a string. It is an error if the result is a list or a mapping.
func (s Scope) Text(text string) (string, error) {
	v, err := s.Expand(Str(text))
	if err == nil && !v.isScalar() {
		return "", describe(text, evalErrorf("the result is %s, but text is required; use toJSON() or join()", v.kind))
	}
	return v.String(), err
}

// Expand replaces the expressions in all strings and keys of v. A string that is one expression gets the type of its
// result. If that is a list inside a list, its items replace it.
func (s Scope) Expand(v Value) (Value, error) { return (&evaluator{Scope: s}).expand(v) }

func (ev *evaluator) expand(v Value) (Value, error) {
	switch {
	case v.kind == Array:
		return ev.expandList(v)
	case v.kind == Object:
		return ev.expandMap(v)
	case !HasExpression(v):
		return v, nil
	}
	t, err := ParseTemplate(v.text, nil)
	if err != nil {
		return Value{}, describe(v.text, err)
	}
	return ev.template(t)
}

func (ev *evaluator) expandList(list Value) (Value, error) {
	items := make([]Value, 0, list.Len())
	for _, item := range list.Items() {
		v, err := ev.expand(item)
		if err != nil {
			return Value{}, err
		}
		if item.kind == String && v.kind == Array {
			items = append(items, v.Items()...)
		} else {
			items = append(items, v)
		}
	}
	return List(items...), nil
}

func (ev *evaluator) expandMap(object Value) (Value, error) {
	fields := make([]Field, 0, object.Len())
	for key, m := range object.Fields() {
		v, err := ev.expand(m)
		if err != nil {
			return Value{}, err
		}
		if !IsInsert(key) {
			name, err := ev.expand(Str(key))
			if err != nil {
				return Value{}, err
			}
			fields = append(fields, Field{name.String(), v})
			continue
		}
		if v.kind != Object && !v.IsNull() {
			return Value{}, evalErrorf("the value of ${{ insert }} is %s; it must be a mapping", v.kind)
		}
		for name, inserted := range v.Fields() {
			fields = append(fields, Field{name, inserted})
		}
	}
	return newObject(fields, object.group.exactKeys), nil
}

func (ev *evaluator) template(t *Template) (v Value, err error) {
	values := make([]Value, len(t.parts))
	for i, part := range t.parts {
		ev.built = 0
		if values[i], err = ev.eval(part); err != nil {
			return Value{}, describe(t.source, err)
		}
	}
	if len(values) == 1 {
		v, err = values[0], ev.chargeValue(values[0])
	} else {
		v, err = concat(texts(values), "", ev.charge)
	}
	return v, describe(t.source, err)
}

// chargeValue accounts for a result that shares its memory, because the caller will copy or encode it.
func (ev *evaluator) chargeValue(v Value) error {
	for _, item := range v.Items() {
		if err := ev.chargeValue(item); err != nil {
			return err
		}
	}
	return ev.charge(len(v.text) + 1)
}

// describe adds the start of the first expression in text to an error.
func describe(text string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("in %s: %w", quote(text[max(strings.Index(text, opening), 0):]), err)
}
