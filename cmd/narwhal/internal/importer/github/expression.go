package github

// This file rewrites expressions for the output. A template is text with ${{ … }}, and an operand is the source of an
// expression that needs no parentheses.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/computed"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// resolve rewrites the references of an expression, except those to the matrix.
func (j *job) resolve(source string) string {
	return expr.Rewrite(source, func(ref expr.Reference) (string, int) {
		switch {
		case ref[0] == "needs":
			return j.needsReference(ref)
		case ref[0] == "inputs" && j.flow.caller != nil:
			return j.passed(ref, j.flow.caller.inputs)
		case ref[0] == "secrets" && j.flow.caller != nil && j.flow.caller.secrets != nil && !is(ref, "secrets.github_token"):
			return j.passed(ref, j.flow.caller.secrets)
		case ref[0] == "inputs":
			return j.input(ref)
		case len(ref) > 2 && is(ref[:3], "github.event.inputs"):
			if operand, parts := j.input(ref[2:]); parts > 0 {
				return "format('{0}', " + operand + ")", 4
			}
			return "inputs", 3
		case is(ref, "github.event.schedule"):
			return j.cron(), 3
		case ref[0] == "steps" && len(ref) > 1 && ref[1] != "*" && !slices.Contains(j.stepIDs, strings.ToLower(ref[1])):
			return "null", len(ref)
		case is(ref, "github.workflow"):
			return expr.Literal(expr.Str(j.flow.name())), 2
		case is(ref, "github.job"):
			return expr.Literal(expr.Str(j.in.ID)), 2
		case len(ref) > 2 && is(ref[:2], "job.services"):
			return "job.services" + draft.Member(draft.HostName(ref[2])), 3
		}
		return "", 0
	})
}

// is reports whether a reference has the given dotted name.
func is(ref expr.Reference, name string) bool { return strings.EqualFold(strings.Join(ref, "."), name) }

var propertyName = lazyregexp.New(`^[A-Za-z_][\w-]*$`)

// input rewrites a reference to an input of workflow_dispatch. At GitHub, it has no default in builds of other events.
func (j *job) input(ref expr.Reference) (string, int) {
	event := j.flow.top.in.Event(dispatch)
	if len(ref) == 1 || ref[1] == "*" {
		if len(j.flow.flows) > 1 || event != nil && len(j.flow.top.in.On) > 1 {
			j.problem("an expression reads all inputs, which other builds share", "name each input")
		}
		return "", 0
	}
	isNamed := func(in workflow.Input) bool { return strings.EqualFold(in.Name, ref[1]) }
	if event == nil || !slices.ContainsFunc(event.Inputs, isNamed) {
		return "null", 2
	}
	in, operand := event.Inputs[slices.IndexFunc(event.Inputs, isNamed)], "inputs"+draft.Member(strings.ToLower(ref[1]))
	if len(j.flow.top.in.On) > 1 && (in.Default.String() != "" || in.Type == "boolean" || in.Type == "choice") {
		operand = "case(github.event_name == '" + dispatch + "', " + operand + ", null)"
	}
	return operand, 2
}

// rewrite returns an expression of the input as one of the output.
func (j *job) rewrite(source string) string { return j.withColumns(j.resolve(source), false) }

// parts returns the parts of a template of the output, like expr.Split. It evaluates the expressions that have become
// constant.
func (j *job) parts(template string) []string {
	all := expr.Split(template)
	out := all[:1:1]
	for pair := range slices.Chunk(all[1:], 2) {
		source := j.withColumns(j.resolve(pair[0]), true)
		text, err := expr.Scope{}.Text(wrap(source))
		if source != pair[0] && err == nil && references(source) == nil && !strings.ContainsAny(text, "${") {
			out[len(out)-1] += text + pair[1]
		} else {
			out = append(out, source, pair[1])
		}
	}
	return out
}

func wrap(source string) string { return "${{ " + source + " }}" }

func references(source string) expr.References { return expr.ReferencesIn(expr.Str(wrap(source))) }

// script returns a template for a key in which only ${{ is special.
func (j *job) script(template string) string {
	parts := j.parts(template)
	for i := 1; i < len(parts); i += 2 {
		parts[i] = wrap(parts[i])
	}
	return strings.Join(parts, "")
}

// text returns a scalar for a key that has both expressions and references.
func (j *job) text(v expr.Value) (out draft.Text) {
	parts := j.parts(v.String())
	for i, part := range parts {
		switch {
		case i%2 == 1:
			out += draft.Expression(part)
		case strings.HasSuffix(part, "$") && i+1 < len(parts): // $${ would be an escape
			return draft.Expression(operand(parts))
		default:
			out += draft.Lit(part)
		}
	}
	return out
}

// pairs converts a mapping whose values can have expressions.
func (j *job) pairs(key string, v expr.Value) (all []draft.Pair) {
	if v.Kind() == expr.String {
		j.problem(draft.Quote(key)+" is an expression", "list its entries")
	}
	for name, value := range v.Fields() {
		if expr.HasExpression(expr.Str(name)) {
			j.problem("a name in "+draft.Quote(key)+" is an expression", "write the name itself")
			continue
		}
		if strings.HasPrefix(name, "x-") && key != "with" {
			j.problem("narwhal ignores "+draft.Quote(name)+`, like every key that starts with "x-"`, "rename it")
		}
		all = append(all, draft.Pair{Name: name, Value: j.text(value)})
	}
	return all
}

var simpleOperand = lazyregexp.New(`^([\w.-]+|'[^']*')$`)

// operand returns an operand with the value of a template's parts.
func operand(parts []string) string {
	switch {
	case len(parts) == 1:
		return expr.Literal(expr.Str(parts[0]))
	case len(parts) == 3 && parts[0]+parts[2] == "" && simpleOperand.MatchString(parts[1]):
		return parts[1]
	case len(parts) == 3 && parts[0]+parts[2] == "":
		return "(" + parts[1] + ")"
	}
	var format, arguments string
	for i, part := range parts {
		if i%2 == 1 {
			format, arguments = format+"{"+strconv.Itoa(i/2)+"}", arguments+", "+part
		} else {
			format += strings.NewReplacer("{", "{{", "}", "}}").Replace(part)
		}
	}
	return "format(" + expr.Literal(expr.Str(format)) + arguments + ")"
}

// mapExpressions returns the parts of a template, with each expression replaced.
func mapExpressions(template string, replace func(source string) string) []string {
	parts := expr.Split(template)
	for i := 1; i < len(parts); i += 2 {
		parts[i] = replace(parts[i])
	}
	return parts
}

// condition returns an "if" as one expression.
func (j *job) condition(text string) string {
	parts := mapExpressions(text, j.rewrite)
	switch {
	case len(parts) == 1:
		return j.rewrite(strings.TrimSpace(text))
	case len(parts) == 3 && parts[0]+parts[2] == "":
		return parts[1]
	}
	j.note("a condition with text outside ${{ }} is always true, as it is at GitHub")
	return operand(parts)
}

// resolveAll applies resolve to all strings of a value.
func (j *job) resolveAll(v expr.Value) expr.Value {
	switch v.Kind() {
	case expr.Array:
		var items []expr.Value
		for _, item := range v.Items() {
			items = append(items, j.resolveAll(item))
		}
		return expr.List(items...)
	case expr.Object:
		for key, value := range v.Fields() {
			v = v.With(key, j.resolveAll(value))
		}
	case expr.String:
		if expr.HasExpression(v) {
			return expr.Str(wrap(operand(mapExpressions(v.String(), j.resolve))))
		}
	default:
	}
	return v
}

// perRow evaluates a value for each combination. It returns nil if the value depends on the build.
func (j *job) perRow(v expr.Value) (all []expr.Value) {
	v = j.resolveAll(v)
	if slices.ContainsFunc(expr.ReferencesIn(v), func(ref expr.Reference) bool { return j.dynamic || !readsRow(ref) }) {
		return nil
	}
	for _, row := range j.rows {
		value, err := expr.Scope{Contexts: row}.Expand(v)
		if err != nil {
			j.problem(err.Error(), correctInput)
		}
		all = append(all, value)
	}
	return all
}

// constant evaluates a key that takes no reference in narwhal.yml.
func (j *job) constant(key string, v expr.Value) expr.Value {
	all := j.perRow(v)
	if all == nil {
		j.problem(draft.Quote(key)+" depends on the build", "write its value")
		return expr.Value{}
	}
	j.splitBy(mapTo(all, toJSON))
	return all[0]
}

// builtIns maps references to the variables that have their values.
var builtIns = map[string]string{
	"github.sha": "NARWHAL_COMMIT", "github.ref": "NARWHAL_REF", "github.repository": "NARWHAL_REPO",
	"github.run_id": "NARWHAL_BUILD", "github.run_number": "NARWHAL_BUILD", "github.base_ref": "NARWHAL_BASE",
	"github.event.pull_request.number": "NARWHAL_PULL_REQUEST",
}

var parameter = lazyregexp.New(`^(inputs|matrix|needs\.[\w-]+\.outputs)\.[\w-]+$`)

// planned returns a scalar for a key that has references, but no expressions. It returns false if there is no such
// reference. If values is not nil, that job evaluates the other expressions.
func (j *job) planned(key string, v expr.Value, values *computed.Values) (out draft.Text, ok bool) {
	for i, part := range expr.Split(v.String()) {
		if i%2 == 0 {
			out += draft.Lit(part)
			continue
		}
		if all := j.perRow(expr.Str(wrap(part))); all != nil {
			name := key
			if refs := references(part); len(refs) == 1 && simpleOperand.MatchString(part) {
				name = strings.Join(refs[0][1:], "-")
			}
			out += j.columnText(name, mapTo(all, expr.Value.String))
			continue
		}
		source := j.withColumns(j.resolve(part), true)
		isLocal := func(ref expr.Reference) bool {
			return !slices.Contains([]string{"github", "vars", "inputs"}, ref[0]) || is(ref, "github.token") ||
				is(ref, "github.workspace")
		}
		switch name := builtIns[strings.ToLower(source)]; {
		case name != "":
			out += draft.Ref(name)
		case parameter.MatchString(source):
			out += draft.Ref(source)
		case values != nil && !slices.ContainsFunc(references(source), isLocal):
			out += values.Evaluate(key, source)
		default:
			return "", false
		}
	}
	return out, true
}

// setting is planned for a value that the job cannot do without.
func (j *job) setting(key string, v expr.Value) draft.Text {
	out, ok := j.planned(key, v, j.flow.values)
	if !ok {
		j.problem(draft.Quote(key)+" takes no expression in narwhal.yml, and no reference has the value of "+
			draft.Quote(v.String()), "compute the value in an earlier job, and refer to its output")
	}
	return out
}

func toJSON(v expr.Value) string {
	data, _ := v.MarshalJSON() // it cannot fail
	return string(data)
}

func mapTo[T, U any](all []T, convert func(T) U) []U {
	out := make([]U, len(all))
	for i, item := range all {
		out[i] = convert(item)
	}
	return out
}
