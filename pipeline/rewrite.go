package pipeline

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/yamldoc"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// includePrefix starts the name of the variable that passes an input of an included file to a command.
const includePrefix = "INCLUDE_"

// place is the role of a node in a file, as far as the rewriter needs to know it.
type place int

const (
	inOther place = iota
	inTop
	inJobs
	inJob
	inSteps
	inStep
	inServices
	inService
	inReady
	inCommands  // a step's script or list of scripts
	inArguments // a service's script, or a list of arguments that no shell reads
	inCondition // an "if"
	inRun       // a step's "run", which has expressions but no references
)

// child returns the place of a key's value, or of a list's element if key is empty.
func (p place) child(key string) place {
	switch {
	case p == inTop && key == "jobs":
		return inJobs
	case p == inJobs:
		return inJob
	case (p == inTop || p == inJob) && key == "steps":
		return inSteps
	case (p == inTop || p == inJob) && key == "services":
		return inServices
	case p == inSteps:
		return inStep
	case p == inServices:
		return inService
	case p == inService && key == "ready":
		return inReady
	case p == inStep && (key == "command" || key == "commands"), p == inCommands:
		return inCommands
	case (p == inService || p == inReady) && key == "command":
		return inArguments
	case (p == inJob || p == inStep) && key == "if":
		return inCondition
	case p == inStep && key == "run":
		return inRun
	}
	return inOther
}

// rewriter copies the tree of one file. The copy has no aliases or merge keys, and has the values of the
// file's inputs in place of their references. A value replaces text in a single scalar, so it is never parsed as YAML.
// A script gets a reference to a variable instead, so a value is never parsed as shell code either.
type rewriter struct {
	*loader
	inputs   map[string]string
	declared []Input
	used     map[string]*yaml.Node // the first script that uses an input, in the current step or service
}

func (l *loader) rewrite(root *yaml.Node, declared []Input, inputs map[string]string) *yaml.Node {
	w := rewriter{loader: l, declared: declared, inputs: inputs, used: map[string]*yaml.Node{}}
	return w.node(root, inTop, "top level")
}

func (w *rewriter) node(n *yaml.Node, at place, keyPath string) *yaml.Node {
	switch n = resolve(n); {
	case n.Kind == yaml.MappingNode:
		return w.mapping(n, at, keyPath)
	case n.Kind == yaml.SequenceNode:
		items, _ := w.items(n, keyPath)
		if at == inCommands {
			items = w.flatten(items, keyPath)
		}
		list := listNode(n, nil)
		for _, item := range items {
			list.Content = append(list.Content, w.node(item, at.child(""), keyPath))
		}
		return list
	case at == inCommands || at == inArguments:
		return w.script(n)
	case at == inCondition || at == inRun:
		return w.expressions(n, at, keyPath)
	}
	return w.text(w.expressions(n, at, keyPath), keyPath)
}

// expressions replaces the file's inputs in the expressions of a scalar with literals.
func (w *rewriter) expressions(n *yaml.Node, at place, keyPath string) *yaml.Node {
	isBare := at == inCondition && !strings.Contains(n.Value, "${{")
	if len(w.declared) == 0 || w.stopped || !isBare && !strings.Contains(n.Value, "${{") {
		return n
	}
	replace := func(source string) string {
		return expr.Rewrite(source, func(ref expr.Reference) (string, int) {
			if ref[0] != "inputs" || len(ref) < 2 {
				return "", 0
			}
			if v, ok := w.inputValue(n, keyPath, ref[1]); ok {
				return "(" + expr.Literal(v) + ")", 2
			}
			return "", 0
		})
	}
	var b strings.Builder
	for rest := n.Value; rest != "" && !isBare; {
		length := expr.Length(rest)
		switch {
		case at == inOther && strings.HasPrefix(rest, "$${"), length == 0 && strings.HasPrefix(rest, "${{"):
			length = 3
			b.WriteString(rest[:length])
		case length == 0:
			length = 1
			b.WriteByte(rest[0])
		default:
			b.WriteString("${{" + replace(rest[len("${{"):length-len("}}")]) + "}}")
		}
		rest = rest[length:]
	}
	if isBare {
		b.WriteString(replace(n.Value))
	}
	if b.String() == n.Value {
		return n
	}
	return withValue(n, w.restoreBang(n, b.String()))
}

// inputValue returns the value of one of the file's inputs for an expression in n.
func (w *rewriter) inputValue(n *yaml.Node, keyPath, name string) (expr.Value, bool) {
	i := slices.IndexFunc(w.declared, func(in Input) bool { return strings.EqualFold(in.Name, name) })
	if i < 0 {
		return expr.Value{}, false
	}
	in := w.declared[i]
	segments, _ := splitRefs(w.inputs[in.Name]) // includeInput has checked it
	if slices.ContainsFunc(segments, func(s segment) bool { return s.ref }) {
		w.errorf(n, `%s: the value of the input %s has a reference, so an expression cannot read it; `+
			`set a variable to ${inputs.%s} under "env", and read that`, keyPath, quote(in.Name), in.Name)
		return expr.Value{}, false
	}
	text := ""
	if len(segments) > 0 {
		text = segments[0].text
	}
	return in.typed(text), w.grow(n, yamldoc.Size{Bytes: 2 * len(text)})
}

func (w *rewriter) mapping(n *yaml.Node, at place, keyPath string) *yaml.Node {
	var all []entry
	if at != inOther {
		all, _ = w.entries(n, keyPath)
	} else if w.checkTag(n, keyPath) {
		all = w.merged(n, keyPath) // an "x-" key can be data, as in a plugin's settings
	}
	for i, e := range all {
		key := *resolve(e.at)
		key.Line, key.Column = e.at.Line, e.at.Column
		if e.at = &key; at == inJobs {
			e.at = w.jobName(e.at)
		}
		all[i] = entry{e.at.Value, e.at, w.node(e.value, at.child(e.key), short(e.key))}
	}
	if at == inStep || at == inService {
		all = w.addVariables(all)
	}
	out := mapNode(n, all)
	if at == inJobs { // report names that the inputs have made equal
		all, _ = w.entries(out, keyPath)
		out = mapNode(n, all)
	}
	return out
}

// jobName replaces the inputs in a job's name. A value must not turn the job into a template or an ignored key.
func (w *rewriter) jobName(n *yaml.Node) *yaml.Node {
	out := w.text(n, "jobs")
	if isTemplate(out.Value) != isTemplate(n.Value) || strings.HasPrefix(out.Value, "x-") {
		w.errorf(n, `jobs: the inputs give this job the name %s, which must not start with "." or "x-"`, quote(out.Value))
	}
	return out
}

// text replaces the inputs in a scalar that narwhal expands. The reader reports invalid references later.
func (w *rewriter) text(n *yaml.Node, keyPath string) *yaml.Node {
	if len(w.inputs) == 0 || w.stopped || !strings.Contains(n.Value, "${inputs.") {
		return n
	}
	segments, err := splitRefs(n.Value)
	if err != nil {
		return n
	}
	var replaced []segment
	for _, seg := range segments {
		name, isInput := strings.CutPrefix(seg.text, "inputs.")
		value, declared := w.inputs[name]
		if !seg.ref || !isInput || !declared {
			replaced = append(replaced, seg)
			continue
		}
		if !w.grow(n, yamldoc.Size{Bytes: len(value)}) {
			return n
		}
		inner, _ := splitRefs(value) // includeInput has checked it
		replaced = append(replaced, inner...)
	}
	s, ok := joinRefs(replaced)
	if !ok {
		w.errorf(n, `%s: an input that ends with "$" cannot be followed by a reference`, keyPath)
	}
	return withValue(n, s)
}

// joinRefs is the inverse of splitRefs. It returns false if a literal $ precedes a reference, which has no syntax.
func joinRefs(all []segment) (string, bool) {
	var out, literal strings.Builder
	for _, seg := range all {
		if !seg.ref {
			literal.WriteString(seg.text)
			continue
		}
		if strings.HasSuffix(literal.String(), "$") {
			return "", false
		}
		out.WriteString(escapeRefs(literal.String()) + "${" + seg.text + "}")
		literal.Reset()
	}
	return out.String() + escapeRefs(literal.String()), true
}

// script replaces the inputs in a shell script with references to variables.
func (w *rewriter) script(n *yaml.Node) *yaml.Node {
	s := w.restoreBang(n, n.Value)
	if len(w.inputs) > 0 && strings.Contains(s, "${inputs.") {
		parts := strings.Split(s, "${inputs.")
		var b strings.Builder
		b.WriteString(parts[0])
		for i, part := range parts[1:] {
			name, rest, closed := strings.Cut(part, "}")
			if _, declared := w.inputs[name]; !declared || !closed || strings.HasSuffix(parts[i], "$") {
				b.WriteString("${inputs." + part)
				continue
			}
			if w.used[name] == nil {
				w.used[name] = n
			}
			b.WriteString("${" + variableOf(includePrefix, name) + "}" + rest)
		}
		s = b.String()
	}
	if s == n.Value {
		return n
	}
	return withValue(n, s)
}

// addVariables adds the inputs that the scripts of a step or service use to its "env".
func (w *rewriter) addVariables(all []entry) []entry {
	if len(w.used) == 0 {
		return all
	}
	defer clear(w.used)
	names := slices.Sorted(maps.Keys(w.used))
	i := slices.IndexFunc(all, func(e entry) bool { return e.key == "env" })
	if at := w.used[names[0]]; i < 0 {
		i, all = len(all), append(all, entry{"env", stringNode(at, "env"), mapNode(at, nil)})
	}
	env := all[i].value
	if env.Kind != yaml.MappingNode && !isNull(env) {
		return all // the reader reports it
	}
	variables := pairs(env)
	for _, name := range names {
		at, variable := w.used[name], variableOf(includePrefix, name)
		if hasEntry(variables, variable) {
			w.errorf(env, "env: %s passes the input %s to the command; choose another name", variable, quote(name))
		}
		w.grow(at, yamldoc.Size{Nodes: 2, Bytes: len(variable) + len(w.inputs[name])})
		variables = append(variables, entry{variable, stringNode(at, variable), stringNode(at, w.inputs[name])})
	}
	all[i].value = mapNode(env, variables)
	return all
}

// withValue returns a copy of a scalar with another text.
func withValue(n *yaml.Node, s string) *yaml.Node {
	out := *n
	if out.Value = s; out.Style&yaml.TaggedStyle == 0 {
		out.Tag = "!!str"
	}
	return &out
}

// stringNode returns a new string at the position of at.
func stringNode(at *yaml.Node, s string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s, Line: at.Line, Column: at.Column}
}

// listNode returns a new list with the position and the layout of at.
func listNode(at *yaml.Node, items []*yaml.Node) *yaml.Node {
	return &yaml.Node{
		Kind: yaml.SequenceNode, Tag: "!!seq", Style: at.Style & yaml.FlowStyle, Content: items,
		Line: at.Line, Column: at.Column,
	}
}

// mapNode returns a new map with the position and the layout of at.
func mapNode(at *yaml.Node, all []entry) *yaml.Node {
	n := listNode(at, make([]*yaml.Node, 0, 2*len(all)))
	n.Kind, n.Tag = yaml.MappingNode, "!!map"
	for _, e := range all {
		n.Content = append(n.Content, e.at, e.value)
	}
	return n
}

// pairs returns the entries of a rewritten map, or nil if n is not a map.
func pairs(n *yaml.Node) (all []entry) {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		all = append(all, entry{n.Content[i].Value, n.Content[i], n.Content[i+1]})
	}
	return all
}

// cutKey returns the value of a key in a rewritten map, and the map without that key. If there is no such key, it
// returns nil and n.
func cutKey(n *yaml.Node, key string) (value, rest *yaml.Node) {
	all := pairs(n)
	i := slices.IndexFunc(all, func(e entry) bool { return e.key == key })
	if i < 0 {
		return nil, n
	}
	value = all[i].value
	return value, mapNode(n, slices.Delete(all, i, i+1))
}
