package actions

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// values holds what the expressions of a step can read before the job runs.
type values struct {
	contexts expr.Value
	unknown  []expr.Reference // the members of contexts that have a value only in the job
}

// evaluate returns the members of "with" that have a value before the job runs, and the names of the others in lower case.
func (v values) evaluate(with expr.Value) (known expr.Value, unknown []string) {
	known = expr.Map()
	for name, template := range with.Fields() {
		value, err := expr.Scope{Contexts: v.contexts}.Expand(template)
		if err == nil && v.knows(expr.ReferencesIn(template)) {
			known = known.With(name, expr.Str(value.String()))
		} else {
			unknown = append(unknown, strings.ToLower(name))
		}
	}
	return known, unknown
}

func (v values) knows(refs expr.References) bool {
	return !slices.ContainsFunc(refs, func(r expr.Reference) bool { return v.contexts.Get(r[0]).IsNull() }) &&
		!slices.ContainsFunc(v.unknown, func(path expr.Reference) bool { return refs.Reads(path...) })
}

// isOptional reports whether it is known that a step may fail, or that its condition is false.
func (v values) isOptional(step *workflow.Step) bool {
	scope := expr.Scope{Contexts: v.contexts}
	allowed, err := scope.Expand(step.ContinueOnError)
	if err == nil && allowed.String() == "true" && v.knows(expr.ReferencesIn(step.ContinueOnError)) {
		return true
	}
	return v.decide(step, nil) == expr.False
}

// decide evaluates a step's condition as far as it is known. status is nil if the job's status is unknown.
func (v values) decide(step *workflow.Step, status *expr.Status) expr.Truth {
	condition, err := expr.ParseCondition(step.If, nil)
	if err != nil {
		return expr.Unknown
	}

	scope := expr.Scope{Contexts: v.contexts}
	if status != nil {
		scope.Status = *status
	}
	truth, _ := scope.Decide(condition, func(operand *expr.Template) bool { // an error gives Unknown
		return (status != nil || !operand.CallsStatus()) && !operand.Calls("hashfiles") && v.knows(operand.References())
	})
	return truth
}

// valuesFor returns the values for the steps of an action.
func (v values) valuesFor(action *workflow.Action, with expr.Value) values {
	defaults := expr.Map()
	for _, input := range action.Inputs {
		defaults = defaults.With(input.Name, input.Default)
	}
	known, unknown := v.evaluate(defaults.Merge(with))
	inner := values{contexts: v.contexts.With("inputs", known)}
	inner.unknown = slices.DeleteFunc(slices.Clone(v.unknown), func(r expr.Reference) bool { return r[0] == "inputs" })
	for _, name := range unknown {
		inner.unknown = append(inner.unknown, expr.Reference{"inputs", name})
	}
	return inner
}
