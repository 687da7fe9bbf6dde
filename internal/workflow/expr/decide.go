package expr

import (
	"cmp"
	"errors"
	"slices"
)

// Truth is the value of a condition whose contexts are only partly known.
type Truth uint8

// The values of Truth, in the order that makes "and" their minimum.
const (
	False Truth = iota
	Unknown
	True
)

// Decide evaluates a condition, without its implicit success(). It calls known for the operands of &&, || and !, and
// evaluates only those for which it returns true. A nil known accepts all. After an error, the result is Unknown.
func (s Scope) Decide(t *Template, known func(operand *Template) bool) (Truth, error) {
	if len(t.parts) != 1 {
		return True, nil
	}
	d := decider{evaluator: s.conditionEvaluator(t), known: known}
	truth, err := d.decide(t.parts[0])
	return truth, describe(t.source, err)
}

// RulesOut reports whether a condition is false in every status, from the references that known accepts alone.
func (s Scope) RulesOut(t *Template, known func(Reference) bool) bool {
	truth, _ := s.Decide(t, func(operand *Template) bool {
		refs := operand.References()
		if len(refs) == 0 {
			return operand.parts[0].op == opLiteral
		}
		return !operand.CallsStatus() && !slices.ContainsFunc(refs, func(r Reference) bool { return !known(r) })
	})
	return truth == False
}

// Requires reports whether a job's condition reads a dependency, and is false if that was skipped.
func (t *Template) Requires(need string) bool {
	skipped := Scope{Contexts: Map().With("needs", Map().With(need, Map().With("result", Str("skipped"))))}
	return t.References().Reads("needs", need) && skipped.RulesOut(t, func(r Reference) bool {
		return len(r) > 1 && r[0] == "needs" && r[1] == need
	})
}

func isOfEventAndRef(r Reference) bool {
	fixed := []string{"event_name", "ref", "ref_name", "ref_type", "repository", "repository_owner"}
	return len(r) == 2 && r[0] == "github" && slices.Contains(fixed, r[1])
}

// Waives reports whether a job's condition reads what users can change in a pull request without a commit, and is false
// for the pull request as it is now. It ignores the operands that read anything else, such as the action or its label.
func (s Scope) Waives(condition string) bool {
	t, err := ParseCondition(condition, nil)
	if err != nil {
		return false
	}

	isRead := func(member string) bool { return t.References().Reads("github", "event", "pull_request", member) }
	if !slices.ContainsFunc([]string{"labels", "draft", "title", "body", "milestone"}, isRead) {
		return false
	}

	return s.RulesOut(t, func(r Reference) bool {
		refs := References{r}
		isOfBranches := len(r) == 2 && (refs.Reads("github", "head_ref") || refs.Reads("github", "base_ref"))
		return isOfEventAndRef(r) || isOfBranches || len(r) > 2 && refs.Reads("github", "event", "pull_request")
	})
}

type decider struct {
	*evaluator
	known func(*Template) bool
}

func (d *decider) decide(e *Expr) (Truth, error) {
	switch {
	case e.op == opNot:
		truth, err := d.decide(e.args[0])
		return True - truth, err
	case e.op == opAnd:
		return d.decideChain(e.args, False)
	case e.op == opOr:
		return d.decideChain(e.args, True)
	case d.known != nil && !d.known(&Template{parts: []*Expr{e}}):
		return Unknown, nil
	}
	v, err := d.eval(e)
	switch {
	case err != nil:
		return Unknown, err
	case v.Truthy():
		return True, nil
	}
	return False, nil
}

// decideChain decides a chain of operands that ends at the first one with the value decisive.
func (d *decider) decideChain(operands []*Expr, decisive Truth) (Truth, error) {
	result := True - decisive
	var unknownMember error // it counts only if no other operand can decide the chain
	for _, operand := range operands {
		switch truth, err := d.decide(operand); {
		case errors.Is(err, errUnknown):
			unknownMember = cmp.Or(unknownMember, err)
		case err != nil && result != Unknown: // after an unknown operand, this one may never be evaluated
			return Unknown, err
		case truth == decisive:
			return decisive, nil
		case truth == Unknown:
			result = Unknown
		}
	}

	if unknownMember != nil && result != Unknown {
		return Unknown, unknownMember
	}
	return result, nil
}

// Calls reports whether the template calls a function, whose name is in lower case.
func (t *Template) Calls(name string) bool {
	var calls func(e *Expr) bool
	calls = func(e *Expr) bool { return e.op == opCall && e.name == name || slices.ContainsFunc(e.args, calls) }
	return slices.ContainsFunc(t.parts, calls)
}

// ValueReferences is like References for a condition, but omits the uses that only test whether a value is empty.
func (t *Template) ValueReferences() (refs References) {
	for _, part := range t.parts {
		refs = part.appendValueReferences(refs)
	}
	return refs
}

func (e *Expr) appendValueReferences(refs References) References {
	isMember := func(e *Expr) bool { return len(e.path()) > 1 }
	isEmpty := func(e *Expr) bool { return e.op == opLiteral && e.value.String() == "" }
	isEquality := e.op == opCompare && (e.name == "==" || e.name == "!=")
	switch {
	case e.op == opNot, e.op == opAnd, e.op == opOr:
		for _, arg := range e.args {
			refs = arg.appendValueReferences(refs)
		}
		return refs
	case isMember(e), isEquality && slices.ContainsFunc(e.args, isMember) && slices.ContainsFunc(e.args, isEmpty):
		return refs
	}
	return e.appendReferences(refs)
}
