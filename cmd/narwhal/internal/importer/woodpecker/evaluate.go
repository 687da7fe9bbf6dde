package woodpecker

import (
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// quotedSubstitution matches a string literal that consists of one ${…}.
var quotedSubstitution = lazyregexp.New(`"` + placeholder + `\d+` + placeholder + `"|'` +
	placeholder + `\d+` + placeholder + `'`)

// evaluate returns the builds for which an expression is true.
func (w *workflow) evaluate(n *source.Node) condition.Set {
	named := *n
	named.Value = quotedSubstitution.ReplaceAllStringFunc(n.Value, func(literal string) string {
		return string(w.substitutions.replace(literal[1:len(literal)-1], func(sub substitution) draft.Text {
			if sub.operator != "" {
				return draft.Lit(literal)
			}
			return draft.Lit(sub.name) // "${NAME}" has the value of NAME
		}))
	})
	expression, isLiteral := w.text(&named).Literal()
	if !isLiteral {
		w.Problem(n.At(), "the expression contains ${…}", "name the variable without ${ and }")
		return condition.All()
	}
	builds, err := w.comparer().Expression(expression, func(e condition.Event, name string) draft.Text {
		return w.conditionValue(n.At(), e, name)
	})
	if err != nil {
		w.Problem(n.At(), err.Error(), rewriteCondition)
		return condition.All()
	}
	return builds
}

// conditionValue returns the value of a variable in builds of an event.
func (w *workflow) conditionValue(at draft.Pos, e condition.Event, name string) draft.Text {
	switch {
	case !isEventVariable(name), e == condition.Manual && w.deploys, e == condition.PullRequest && w.closes:
	case e == condition.Tag && w.releases:
		return draft.Ref(eventVariable)
	default:
		return draft.Lit(w.eventName(e))
	}
	if _, ok := w.matrix.Get(name); ok {
		return w.matrixValue(name)
	}
	if value, known := w.variable(at, name); known {
		if value == draft.Ref("inputs."+targetInput) {
			return draft.Ref(targetVariable)
		}
		return value
	}
	if draft.LooksSecret(name) {
		w.Note(at, name+" is now a secret; "+string(w.system)+" read a variable of its server or of the build")
		return condition.Secret(name)
	}
	return w.serverVariable(substitution{at: at, name: name})
}
