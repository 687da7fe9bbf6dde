package pipeline

// This file builds the contexts of expressions that the pipeline itself provides: matrix, inputs and needs.

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// workflowNames returns the facts about the current job that the github context needs for its steps, and for extra.
func (r *reader) workflowNames(extra ...expr.Reference) *jobspec.Spec {
	x := r.scope.expressions
	file, _ := r.files.locate(x.file.root)
	spec := &jobspec.Spec{File: file.name, Workflow: file.name, Key: x.decl.localName(x.decl.name)}
	if x.facts != nil && x.facts.Event == eventManual && slices.Concat(x.refs, extra).Reads("github", "event", "inputs") {
		spec.EventInputs = r.scope.inputs
	}
	return spec
}

// ownContexts returns the contexts matrix, inputs and needs. Of the last two, it has only the parts that refs read.
func (r *reader) ownContexts(refs expr.References) expr.Value {
	var inputs []expr.Field
	for _, in := range r.scope.expressions.file.Inputs {
		if refs.Reads("inputs", in.Name) {
			inputs = append(inputs, expr.Field{Key: in.Name, Value: in.typed(r.scope.inputs[in.Name])})
		}
	}
	return expr.Map().With("matrix", r.matrixContext()).With("inputs", expr.Map(inputs...)).With("needs", r.needsContext(refs))
}

// typed returns a valid value of the input with its declared type.
func (in Input) typed(value string) expr.Value {
	switch {
	case in.Type == "boolean":
		return expr.Boolean(value == "true")
	case in.Type == "number" && value != "":
		return expr.Num(expr.Str(value).Float())
	}
	return expr.Str(value)
}

// matrixContext returns the values of the job's combination. They are text, so that 1.10 keeps its zero, except for true
// and false without quotes.
func (r *reader) matrixContext() expr.Value {
	var fields []expr.Field
	for _, key := range slices.Sorted(maps.Keys(r.scope.matrix)) {
		text := r.scope.matrix[key]
		value := expr.Str(text)
		if word := lowerBoolean(text); word == "true" || word == "false" {
			if !hasString(r.valueOf(r.scope.expressions.decl.entry.value, "matrix"), key, text, false) {
				value = expr.Boolean(word == "true")
			}
		}
		fields = append(fields, expr.Field{Key: key, Value: value})
	}
	return expr.Map(fields...)
}

// hasString reports whether a key at any depth of n has text as a YAML string. inKey is true below that key.
func hasString(n *yaml.Node, key, text string, inKey bool) bool {
	if n == nil {
		return false
	}
	n = resolve(n)
	for i, child := range n.Content {
		isValue := n.Kind == yaml.MappingNode && i%2 == 1 && n.Content[i-1].Value == key
		if hasString(child, key, text, inKey || isValue) {
			return true
		}
	}
	return inKey && n.Value == text && n.Tag == "!!str"
}

// localName returns a job's name as the file of decl writes it.
func (decl *jobDecl) localName(name string) string {
	if decl.file == nil {
		return name
	}
	return strings.TrimPrefix(name, decl.file.pipeline+"/")
}

// neededNames returns the names that the job's needs context may have.
func (decl *jobDecl) neededNames() (names []string) {
	for _, name := range slices.Concat(textsOf(decl.needs), decl.optionalNeeds) {
		names = append(names, decl.localName(name))
	}
	return names
}

// useNeeds makes the job a placeholder if refs read the needs context. It records the outputs that they name, so that the
// follow-up plan warns of a missing one.
func (r *reader) useNeeds(refs expr.References) {
	o := r.scope.outputs
	o.awaitsResults = o.awaitsResults || refs.Reads("needs") && len(o.decl.needs) > 0
	for _, ref := range refs {
		if ref[0] == "needs" && len(ref) > 3 && ref[2] == "outputs" {
			_, _, _ = o.lookup(needsPrefix + ref[1] + outputsInfix + ref[3]) // checkReference has reported an unknown job
		}
	}
}

// needsContext returns the results of the job's dependencies, and the outputs that refs read. It is empty until they have
// ended.
func (r *reader) needsContext(refs expr.References) expr.Value {
	x, needs := r.scope.expressions, expr.Map()
	if r.scope.outputs.values == nil || x.given() == nil {
		return needs
	}
	for _, need := range x.decl.needs {
		name, result, outputs := x.decl.localName(need.text), "", make(map[string]string)
		for _, ended := range x.given().Needs {
			rest, ok := strings.CutPrefix(ended.Key, need.text)
			if !ok || ended.Indirect || rest != "" && rest[0] != '/' && rest[0] != ' ' {
				continue // it is neither the job, nor one that it has generated
			}
			result = jobspec.MergeResults(result, ended.Result)
			for key, value := range ended.Outputs {
				if ended.Key == need.text && value != "" && refs.Reads("needs", name, "outputs", key) {
					outputs[key] = value
				}
			}
		}
		if refs.Reads("needs", name) { // a matrix without jobs has no result, and counts as passed
			needs = needs.With(name, expr.Map().With("result", expr.Str(cmp.Or(result, "success"))).With("outputs", expr.Strings(outputs)))
		}
	}
	return needs
}

// withInheritedFailures returns the needs context of a job's condition. It also has the failed and canceled jobs behind
// a dependency, so that needs.*.result does not lose them.
func (r *reader) withInheritedFailures(needs expr.Value) expr.Value {
	x := r.scope.expressions
	if x.given() == nil {
		return needs
	}

	for _, ended := range x.given().Needs {
		if ended.Indirect && (ended.Result == "failure" || ended.Result == "cancelled") {
			name := x.decl.localName(ended.Key)
			result := jobspec.MergeResults(needs.Get(name, "result").String(), ended.Result)
			needs = needs.With(name, expr.Map().With("result", expr.Str(result)).With("outputs", expr.Map()))
		}
	}
	return needs
}
