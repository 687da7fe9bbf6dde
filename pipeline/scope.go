package pipeline

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// scope holds the names that a ${…} reference can use at some position in the file. During Read only the names are
// known, not their values.
type scope struct {
	facts   map[string]string // built-in variables
	inputs  map[string]string
	matrix  map[string]string // nil outside a matrix job
	job     string            // the current job's name, for messages
	outputs *outputScope      // nil outside a job
	env     *layer            // the innermost env
	static  bool              // values are not known yet
	// checksums allows ${checksum:path}, which is left unexpanded.
	checksums bool
	operator  operatorVariables

	expressions *expressionScope // nil outside a job
}

// operatorVariables holds the variables that are defined outside the file. Every "env" overrides them.
type operatorVariables struct {
	values        map[string]string
	ignoreUnknown bool // see Options.IgnoreUnknownVariables
}

// layer is one "env" map. Its variables override those of the enclosing layers.
type layer struct {
	parent    *layer
	variables map[string]*variable
	order     []*variable // in file order, so that errors are deterministic
}

// variable is an entry of an "env" map. Its value is resolved on demand, because it may refer to variables in the
// same layer or in enclosing ones.
type variable struct {
	name  string
	at    *yaml.Node
	text  string // unexpanded
	state visit
	value string
	ok    bool // value is known
	// fromOutput is true if the value depends on an output.
	fromOutput bool

	secret *yaml.Node // the NAME in {from_secret: NAME}; text is then empty
	late   bool       // text has an expression, which the supervisor evaluates
}

// withEnv returns a copy of sc with variables as its innermost layer.
func (sc *scope) withEnv(variables []*variable) *scope {
	inner := *sc
	if len(variables) > 0 {
		l := &layer{parent: sc.env, variables: make(map[string]*variable, len(variables)), order: variables}
		for _, v := range variables {
			l.variables[v.name] = v
		}
		inner.env = l
	}
	return &inner
}

// find looks up a variable in l and its enclosing layers. It skips self, so a variable that refers to its own name
// gets the value that it overrides.
func (l *layer) find(name string, self *variable) (*variable, *layer) {
	for ; l != nil; l = l.parent {
		if v := l.variables[name]; v != nil && v != self {
			return v, l
		}
	}
	return nil, nil
}

// expand replaces the references in s. It returns false if it recorded an error, or if a value is not known yet.
func (r *reader) expand(n *yaml.Node, keyPath, s string) (string, bool) {
	if !hasRefs(s) {
		return s, true
	}
	if r.scope == nil {
		return r.literal(n, keyPath, s)
	}
	return r.expandIn(r.scope, nil, n, keyPath, s)
}

// literal reads a value in which references are not allowed. It unescapes $${.
func (r *reader) literal(n *yaml.Node, keyPath, s string) (string, bool) {
	all, err := splitRefs(s)
	if err != nil || len(all) > 1 || len(all) == 1 && all[0].ref {
		r.errorf(n, "%s: %s: references are not supported here; write the value itself, or $${ for a literal ${", keyPath, quote(s))
		return "", false
	}
	return all[0].text, true
}

// expandIn replaces the references in s using sc. self is the variable that s defines, or nil.
func (r *reader) expandIn(sc *scope, self *variable, n *yaml.Node, keyPath, s string) (string, bool) {
	all, err := splitRefs(s)
	if err != nil {
		r.errorf(n, "%s: %v", keyPath, err)
		return "", false
	}
	var b strings.Builder
	known := true
	for _, seg := range all {
		if r.tooManyErrors() {
			return "", false
		}
		text, ok := seg.text, true
		if seg.ref {
			reads := sc.outputs.readCount()
			text, ok, err = r.lookup(sc, self, seg.text)
			if err == nil && sc.outputs.readCount() > reads {
				err = checkOutputUse(keyPath, seg.text)
			}
			if ok = ok && err == nil; err != nil {
				r.errorf(n, "%s: %v", keyPath, err)
			}
		}
		if known = known && ok; !known {
			continue // still check the names of the remaining references
		}
		if !r.spend(n, len(text)) {
			return "", false
		}
		b.WriteString(text)
	}
	if !known && !sc.static { // a placeholder must not keep a part of the value
		return "", false
	}
	return b.String(), known
}

// spend charges size bytes of expanded text to the file's budget. It returns false if the budget is exhausted.
func (r *reader) spend(n *yaml.Node, size int) bool {
	if r.budget -= size; r.budget >= 0 {
		return true
	}
	if r.exhaustedAt == nil {
		r.exhaustedAt = n
		r.errorf(n, "%s", expandedTooLarge)
	}
	return false
}

const expandedTooLarge = "the file is larger than 4 MiB after expanding ${…} references"

// lookup returns the value of a reference. It returns false and no error if the value is not known yet, or if its
// error has already been recorded.
func (r *reader) lookup(sc *scope, self *variable, ref string) (string, bool, error) {
	if path, ok := strings.CutPrefix(ref, "checksum:"); ok {
		if !sc.checksums {
			return "", false, fmt.Errorf(`${%s}: checksums are allowed only in a cache's "key" and "restore_keys"`, short(ref))
		}
		if err := checkChecksumPath(path); err != nil {
			return "", false, err
		}
		return "${" + ref + "}", true, nil
	}
	if isParamRef(ref) {
		value, known, err := sc.param(ref)
		if !known {
			return "", false, err
		}
		return r.checkedValue(sc, ref, value)
	}
	if v, builtIn := sc.facts[ref]; builtIn {
		return r.checkedValue(sc, ref, v)
	}
	if !isEnvName(ref) {
		return "", false, invalidRef(ref)
	}
	v, definedIn := sc.env.find(ref, self)
	switch value, defined := sc.operator.values[ref]; {
	case v == nil && defined:
		return r.checkedValue(sc, ref, value)
	case v == nil && sc.operator.ignoreUnknown:
		return "", false, nil
	case v == nil && self != nil && self.name == ref:
		return "", false, fmt.Errorf("${%s} refers to itself, and no enclosing env defines it", short(ref))
	case v == nil:
		return "", false, sc.unknownVariable(ref, len(r.errs) < 2*maxErrors)
	case v.secret != nil:
		return "", false, secretReferenceError(ref)
	case v.late:
		return "", false, fmt.Errorf("${%s} has an expression, which is not known until the job runs; "+
			"use $%[1]s in a command, or ${{ env.%[1]s }} in a step", short(ref))
	}
	return r.resolve(sc, v, definedIn, ref)
}

// checkedValue returns value if it is known. In a cache key it rejects a value that contains "${", which could
// inject a ${checksum:…} that the file does not have.
func (r *reader) checkedValue(sc *scope, ref, value string) (string, bool, error) {
	if sc.static {
		return "", false, nil
	}
	if sc.checksums && hasRefs(value) {
		return "", false, fmt.Errorf("${%s} is %s, but a value used in a cache key must not contain ${", ref, quote(value))
	}
	return value, true, nil
}

// resolve returns a variable's value. The value is computed once.
func (r *reader) resolve(sc *scope, v *variable, definedIn *layer, ref string) (string, bool, error) {
	switch v.state {
	case onPath:
		return "", false, fmt.Errorf("${%s}: circular reference between variables", short(ref))
	case finished:
		if v.fromOutput {
			sc.outputs.reads++
		}
	case unvisited:
		if r.refDepth++; r.refDepth > maxRefDepth {
			r.refDepth--
			return "", false, fmt.Errorf("${%s}: variable references are nested more than %d levels deep", short(ref), maxRefDepth)
		}
		v.state = onPath
		layerScope := *sc
		layerScope.env, layerScope.checksums = definedIn, false
		reads := sc.outputs.readCount()
		v.value, v.ok = r.expandIn(&layerScope, v, v.at, "env."+v.name, v.text)
		v.fromOutput = sc.outputs.readCount() > reads
		if v.ok && len(v.value) > maxEnvValue {
			r.errorf(v.at, "env: the value of %s is longer than %d bytes", v.name, maxEnvValue)
			v.ok = false
		}
		v.state = finished
		r.refDepth--
	}
	if !v.ok {
		return "", false, nil
	}
	if sc.checksums && hasRefs(v.value) {
		return "", false, fmt.Errorf("${%s} is %s, but a value used in a cache key must not contain ${", ref, quote(v.value))
	}
	return v.value, true, nil
}

// param returns the value of a matrix key, an input or an output. known is false if it depends on outputs that are not
// known yet.
func (sc *scope) param(ref string) (value string, known bool, err error) {
	kind, name, _ := strings.Cut(ref, ".")
	values := sc.inputs
	switch {
	case kind == "needs":
		return sc.outputs.lookup(ref)
	case kind == "matrix" && sc.outputs.hasDynamicMatrix():
		if sc.outputs.reads++; sc.matrix == nil && matrixNames.valid(name, maxJobName) {
			return "", false, nil
		}
		fallthrough
	case kind == "matrix":
		values = sc.matrix
	}
	err = sc.checkParamRef(ref)
	return values[name], err == nil, err
}

// shellVariable returns the environment variable that holds a matrix value, an input or an output in a command.
func (sc *scope) shellVariable(ref string) (string, error) {
	if _, _, err := sc.param(ref); err != nil {
		return "", err
	}
	switch kind, name, _ := strings.Cut(ref, "."); kind {
	case "needs":
		return sc.outputs.variable(ref)
	case "matrix":
		return variableOf(matrixPrefix, name), nil
	default:
		return variableOf(inputPrefix, name), nil
	}
}

// checkParamRef returns an error if a matrix.x or inputs.x reference is not defined.
func (sc *scope) checkParamRef(ref string) error {
	kind, name, _ := strings.Cut(ref, ".")
	known, emptyMessage := sc.inputs, `the file has no "inputs"`
	if kind == "matrix" {
		known, emptyMessage = sc.matrix, `"matrix" values are available only in a job`
		if sc.job != "" {
			emptyMessage = fmt.Sprintf(`job %s has no "matrix"`, quote(sc.job))
		}
	}
	if _, ok := known[name]; ok {
		return nil
	}
	if len(known) == 0 {
		return fmt.Errorf("${%s}: %s", short(ref), emptyMessage)
	}
	names := slices.Sorted(maps.Keys(known))
	if s := suggest(name, names); s != "" {
		return fmt.Errorf("${%s}: unknown name %s: did you mean ${%s.%s}?", short(ref), quote(name), kind, s)
	}
	return fmt.Errorf("${%s}: unknown name %s; valid names in %q: %s", short(ref), quote(name), kind, joinNames(names))
}

// runtimeVariables lists the built-in variables that are not known until the job runs.
var runtimeVariables = append([]string{
	"NARWHAL_ATTEMPT", "NARWHAL_FENCE_TOKEN", "NARWHAL_JOB", "NARWHAL_JOB_NAME", "NARWHAL_NODE", "NARWHAL_NODE_ID", "NARWHAL_URL",
}, valueFileVariables...)

// unknownVariable returns the error for an undefined variable. If hint is set, the file's own variables are also
// searched for a suggestion.
func (sc *scope) unknownVariable(ref string, hint bool) error {
	if slices.Contains(runtimeVariables, ref) {
		return fmt.Errorf("${%s} is not known until the job runs; use it in a command instead", ref)
	}
	names := slices.Concat(slices.Sorted(maps.Keys(sc.facts)), runtimeVariables)
	if hint {
		names = append(names, slices.Sorted(maps.Keys(sc.operator.values))...)
	}
	for l := sc.env; l != nil && hint; l = l.parent {
		for _, v := range l.order[:min(len(l.order), maxSuggested)] {
			names = append(names, v.name)
		}
	}
	if s := suggest(ref, names); s != "" {
		return fmt.Errorf("unknown variable ${%s}: did you mean ${%s}?", short(ref), s)
	}
	return fmt.Errorf(`unknown variable ${%s}; outside commands, only this file's "env", NARWHAL_… and `+
		"the variables of `narwhal config` or --var are available; write $${ for a literal ${", short(ref))
}

func invalidRef(ref string) error {
	hint := "valid references are ${VAR}, ${matrix.x}, ${inputs.x}, ${needs.JOB.outputs.x} and ${checksum:path}; " +
		"write $${ for a literal ${"
	switch {
	case strings.Contains(ref, "secrets."):
		hint = `list the secret under "secrets", or write {from_secret: NAME} as a value in "env" or "settings"`
	case strings.HasPrefix(ref, "{"):
		hint = `expressions work only in "if", "run", "with", "outputs" and the "env" of jobs and steps; ` + hint
	}
	return fmt.Errorf("${%s}: %s", short(ref), hint)
}

// checkChecksumPath validates the path in ${checksum:path}.
func checkChecksumPath(path string) error {
	switch {
	case path == "":
		return errors.New("${checksum:}: missing file path")
	case !isInside(path) || strings.ContainsAny(path, "${\\"):
		return fmt.Errorf("${checksum:%s}: expected a file path relative to the repository root", short(path))
	}
	return nil
}

// short is like quote, but without the quotation marks.
func short(s string) string {
	q := strings.TrimPrefix(quote(s), `"`)
	if cut, ok := strings.CutSuffix(q, `"…`); ok {
		return cut + "…"
	}
	return strings.TrimSuffix(q, `"`)
}

// joinNames joins the first 20 names for a message.
func joinNames(names []string) string {
	const limit = 20
	if len(names) > limit {
		return strings.Join(names[:limit], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}
