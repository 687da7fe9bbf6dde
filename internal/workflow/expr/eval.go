package expr

import (
	"fmt"
	"math"
)

const (
	// maxProduced limits the bytes that one call of a Scope's method creates, as GitHub limits a template's.
	maxProduced = 10 << 20
	// maxBuilt limits the text that format, join and toJSON create in one expression. It is GitHub's 1 MiB of UTF-16.
	maxBuilt = 512 << 10
)

// Scope holds everything that an expression can read.
type Scope struct {
	// Contexts is an object with members such as "github" and "matrix". A missing context is null.
	Contexts Value
	Status   Status
	// HashFiles implements hashFiles(). If it is nil, a call is an error.
	HashFiles func(patterns []string) (string, error)
}

// Status holds the results of the status functions.
type Status struct{ Success, Failure, Cancelled bool }

// Eval evaluates an expression. The error is an *Error.
func (s Scope) Eval(e *Expr) (Value, error) { return (&evaluator{Scope: s}).eval(e) }

type evaluator struct {
	Scope
	produced, built int // bytes
	unknown         unknownMembers
}

func evalErrorf(format string, args ...any) error {
	return &Error{Phase: Evaluation, Message: fmt.Sprintf(format, args...)}
}

// charge accounts for n bytes that are about to be created.
func (ev *evaluator) charge(n int) error {
	ev.produced += n
	if ev.produced > maxProduced {
		return evalErrorf("the result is larger than %d MiB", maxProduced>>20)
	}
	return nil
}

// chargeBuilt is like charge, for the text of a function.
func (ev *evaluator) chargeBuilt(n int) error {
	ev.built += n
	if ev.built > maxBuilt {
		return evalErrorf("the expression creates more than %d KiB of text", maxBuilt>>10)
	}
	return ev.charge(n)
}

func (ev *evaluator) eval(e *Expr) (Value, error) {
	switch {
	case e.op == opLiteral:
		return e.value, nil
	case e.op == opContext:
		return ev.Contexts.Get(e.name), nil
	case e.op == opAnd, e.op == opOr:
		return ev.logical(e)
	case e.op == opCall && e.name == "case":
		return ev.choose(e.args)
	}
	args := make([]Value, len(e.args))
	for i, arg := range e.args {
		var err error
		if args[i], err = ev.eval(arg); err != nil {
			return Value{}, err
		}
	}
	switch e.op {
	case opNot:
		return Boolean(!args[0].Truthy()), nil
	case opCompare:
		return Boolean(holds(args[0], e.name, args[1])), nil
	case opIndex:
		return index(args[0], args[1]), ev.unknown.checkMember(args[0], args[1])
	case opFilter:
		v := filter(args[0])
		return v, ev.charge(v.Len())
	default:
		return functions[e.name].call(ev, args)
	}
}

// logical returns the first operand that decides && or ||, or else the last.
func (ev *evaluator) logical(e *Expr) (v Value, err error) {
	for _, arg := range e.args {
		if v, err = ev.eval(arg); err != nil || v.Truthy() == (e.op == opOr) {
			break
		}
	}
	return v, err
}

// choose implements case(), which evaluates only the result that it returns.
func (ev *evaluator) choose(args []*Expr) (Value, error) {
	for ; len(args) > 1; args = args[2:] {
		v, err := ev.eval(args[0])
		switch {
		case err != nil:
			return Value{}, err
		case v.kind != Bool:
			return Value{}, evalErrorf("a condition of case() is %s; it must be true or false", v.kind)
		case v.Truthy():
			return ev.eval(args[1])
		}
	}
	return ev.eval(args[0])
}

func holds(a Value, operator string, b Value) bool {
	order, ok := compare(a, b)
	switch operator {
	case "==":
		return ok && order == 0
	case "!=":
		return !ok || order != 0
	case "<":
		return ok && order < 0
	case "<=":
		return ok && order <= 0
	case ">":
		return ok && order > 0
	default:
		return ok && order >= 0
	}
}

func index(v, key Value) Value {
	if v.isScalar() || !v.group.filtered {
		m, _ := member(v, key)
		return m
	}
	var found []Value
	for _, item := range v.Items() {
		if m, ok := member(item, key); ok {
			found = append(found, m)
		}
	}
	return filtered(found)
}

func member(v, key Value) (m Value, ok bool) {
	if v.kind == Object && key.isScalar() {
		return v.Lookup(key.String())
	}
	if i := math.Floor(key.Float()); v.kind == Array && i >= 0 && i < float64(v.Len()) {
		return v.Items()[int(i)], true
	}
	return Value{}, false
}

// filter implements "*".
func filter(v Value) Value {
	if v.isScalar() || !v.group.filtered {
		return filtered(v.Items())
	}
	var found []Value
	for _, item := range v.Items() {
		found = append(found, item.Items()...)
	}
	return filtered(found)
}

func filtered(items []Value) Value {
	return Value{kind: Array, group: &group{items: items, filtered: true}}
}
