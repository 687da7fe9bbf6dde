package pipeline

// This file checks the expressions of a job, and collects what the supervisor needs to evaluate them. condition.go
// reads "if", and action_step.go reads "uses" and "run".

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// The names that expressions can use, by place.
var (
	jobContexts  = []string{"github", "env", "vars", "secrets", "matrix", "needs", "inputs"}
	stepContexts = slices.Concat(jobContexts, []string{"runner", "steps", "job"})

	jobConditionNames  = &expr.Names{Contexts: jobContexts, Status: true}
	jobVariableNames   = &expr.Names{Contexts: slices.Concat(jobContexts, []string{"runner"})}
	stepConditionNames = &expr.Names{Contexts: stepContexts, Status: true, HashFiles: true}
	stepValueNames     = &expr.Names{Contexts: stepContexts, HashFiles: true}
)

// expressionScope holds what the expressions of one job can read, and records what they do read.
type expressionScope struct {
	file  *File // the one with the job's top-level settings
	decl  *jobDecl
	facts *Facts // nil during Read

	steps []string // the IDs that the current place can read
	// refs has the references in the expressions that the supervisor evaluates.
	refs expr.References
	// readsBuild is true if one of those reads github or runner, even in a plan that has all facts.
	readsBuild bool
	// ports lists those that the services publish.
	ports []jobspec.Port
}

func readsBuild(t *expr.Template) bool {
	return t.References().Reads("github") || t.References().Reads("runner")
}

// given returns the facts for expressions, or nil if there are none.
func (x *expressionScope) given() *jobspec.Facts {
	if x.facts == nil {
		return nil
	}
	return x.facts.Expressions
}

// checkSupport reports a key that not all nodes of the cluster can run.
func (r *reader) checkSupport(n *yaml.Node, keyPath string) {
	if facts := r.scope.expressions.given(); facts != nil && facts.Unsupported {
		r.errorf(n, "%s: some nodes do not support actions and expressions; upgrade all nodes, then retry the build", keyPath)
	}
}

// checkExpression reports the errors in the result of parsing text, which is a part of the value of n.
func (r *reader) checkExpression(n *yaml.Node, keyPath, text string, t *expr.Template, err error) bool {
	r.usesEvent = true

	r.checkSupport(n, keyPath)
	if failure, ok := errors.AsType[*expr.Error](err); ok {
		r.errorf(r.positionOf(n, text, failure.Offset), "%s: %s", keyPath, failure.Message)
		return false
	}
	before := len(r.errs)
	for _, ref := range t.References() {
		r.checkReference(r.positionOf(n, text, max(strings.Index(text, strings.Join(ref, ".")), 0)), keyPath, ref)
	}
	return len(r.errs) == before
}

// positionOf returns the position of a byte of text, which is a part of the value of n. If YAML has folded or unescaped
// the value, the result is n.
func (r *reader) positionOf(n *yaml.Node, text string, offset int) *yaml.Node {
	start := strings.Index(n.Value, text)
	if start < 0 {
		return n
	}
	before := n.Value[:start+min(offset, len(text))]
	if n.Style&yaml.LiteralStyle != 0 {
		return r.positionIn(n, before)
	}
	file, number := r.files.locate(n)
	line, _ := file.line(number)
	if i := strings.LastIndex(line, n.Value); i >= 0 {
		return &yaml.Node{Line: n.Line, Column: utf8.RuneCountInString(line[:i]+before) + 1}
	}
	return n
}

// checkReference reports a reference to something that does not exist.
func (r *reader) checkReference(at *yaml.Node, keyPath string, ref expr.Reference) {
	sc := r.scope
	lacks := func(names []string) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, ref[1]) })
	}
	switch context := ref[0]; {
	case context == "secrets" && (len(ref) == 1 || !isEnvName(ref[1])):
		r.errorf(at, "%s: a job gets only the secrets that it names; write secrets.NAME, with letters, digits and _", keyPath)
	case len(ref) == 1:
	case context == "needs" && lacks(sc.expressions.decl.neededNames()):
		r.errorf(at, `%s: job %s does not need %s; add it to "needs"`, keyPath, quote(sc.job), quote(ref[1]))
	case context == "steps" && lacks(sc.expressions.steps):
		r.errorf(at, `%s: no step that has ended by then has the "id" %s%s`, keyPath, quote(ref[1]),
			didYouMean(ref[1], sc.expressions.steps))
	case context == "matrix" && !sc.outputs.hasDynamicMatrix() && lacks(slices.Collect(maps.Keys(sc.matrix))):
		r.warnf(at, "%s: matrix.%s is empty, because job %s has no such matrix key", keyPath, short(ref[1]), quote(sc.job))
	case context == "inputs" && lacks(slices.Collect(maps.Keys(sc.inputs))):
		r.warnf(at, "%s: inputs.%s is empty, because the pipeline has no such input", keyPath, short(ref[1]))
	}
}

func didYouMean(word string, known []string) string {
	if s := suggest(word, known); s != "" {
		return ": did you mean " + quote(s) + "?"
	}
	return ""
}

// script reads a template in which ${…} is ordinary text.
func (r *reader) script(n *yaml.Node, keyPath, text string, names *expr.Names) string {
	t, err := expr.ParseTemplate(text, names)
	if r.checkExpression(n, keyPath, text, t, err) {
		x := r.scope.expressions
		x.refs, x.readsBuild = append(x.refs, t.References()...), x.readsBuild || readsBuild(t)
	}
	return text
}

// template returns the text of n as a template. It expands the references, and their values stay literal text. self is
// the variable that n defines, or nil.
func (r *reader) template(self *variable, n *yaml.Node, keyPath string, names *expr.Names) string {
	if isNull(n) {
		return ""
	}
	text, ok := r.rawScalar(n, keyPath, "a string")
	segments, err := splitRefs(text)
	if err != nil {
		r.errorf(n, "%s: %v", keyPath, err)
	}
	var b strings.Builder
	for ok && len(segments) > 0 {
		if segments[0].isExpression() {
			b.WriteString(r.script(n, keyPath, "${"+segments[0].text+"}", names))
			segments = segments[1:]
			continue
		}
		end := slices.IndexFunc(segments, segment.isExpression)
		if end < 0 {
			end = len(segments)
		}
		part, _ := joinRefs(segments[:end]) // they come from splitRefs
		value, _ := r.expandIn(r.scope, self, n, keyPath, part)
		b.WriteString(expr.Escape(value))
		segments = segments[end:]
	}
	return b.String()
}

// lateVariables returns the variables of a layer that have an expression, except those that the current scope overrides.
func (r *reader) lateVariables(l *layer, names *expr.Names) (env map[string]string) {
	layerScope := *r.scope
	layerScope.env = l
	for _, v := range l.order {
		innermost, _ := r.scope.env.find(v.name, nil)
		if !v.late || !innermost.late || !isLateName(v.name) && !isCommitVariable(v.name) {
			continue
		}
		r.withScope(&layerScope, func() { setEntry(&env, v.name, r.template(v, v.at, "env."+v.name, names)) })
	}
	return env
}

// jobOutputs reads a job's "outputs".
func (r *reader) jobOutputs(n *yaml.Node) (outputs map[string]string) {
	r.checkSupport(n, "outputs")
	all, _ := r.entries(n, "outputs")
	for _, e := range all {
		if err := CheckOutputName(e.key); err != nil {
			r.errorf(e.at, "outputs: %v", err)
			continue
		}
		setEntry(&outputs, e.key, r.template(nil, e.value, "outputs."+e.key, stepValueNames))
	}
	return outputs
}

// jobRuntime reads the job's variables and outputs that have expressions, and sets job.Runtime if the supervisor has
// anything to evaluate. The steps must have been read.
func (r *reader) jobRuntime(job *Job) {
	x, program := r.scope.expressions, expr.Map()
	var layers []expr.Value
	for l := r.scope.env; l != nil; l = l.parent {
		if env := r.lateVariables(l, jobVariableNames); env != nil {
			layers = slices.Insert(layers, 0, expr.ExactStrings(env))
		}
	}
	if layers != nil {
		program = program.With("env", expr.List(layers...))
	}
	x.steps = stepIDs(job.Steps, func(int) bool { return true })
	if e, ok := findEntry(x.decl.settings, "outputs"); ok {
		program = program.With("outputs", expr.ExactStrings(r.jobOutputs(e.value)))
	}
	if program.Len() == 0 && x.ports == nil && !slices.ContainsFunc(job.Steps, func(s Step) bool { return s.Runtime != nil }) {
		return
	}
	r.useNeeds(x.refs)
	job.Runtime = r.workflowNames()
	job.Runtime.Program, job.Runtime.Contexts = encodeValue(program), encodeValue(r.ownContexts(x.refs))
	job.Runtime.Secrets, job.Runtime.Ports = secretsIn(x.refs), x.ports
	usesAction := func(s Step) bool { return s.Skip == "" && s.Runtime != nil && s.Runtime.Uses != "" }
	if x.facts != nil && (x.refs.Reads("github", "token") || slices.ContainsFunc(job.Steps, usesAction)) {
		job.Runtime.Secrets = sortedSet(append(job.Runtime.Secrets, credential.ForgeTokenName)) // the defaults of actions read it
	}
	x.limitGeneratedSecrets(job.Runtime)
}

func encodeValue(v expr.Value) string {
	data, _ := v.MarshalJSON() // it cannot fail
	return string(data)
}

// secretsIn returns the names of the secrets that references read. As on GitHub, a name also finds its upper-case form.
func secretsIn(refs expr.References) (names []string) {
	for _, ref := range refs {
		if ref[0] == "secrets" && len(ref) > 1 {
			names = append(names, ref[1], strings.ToUpper(ref[1]))
		}
	}
	return sortedSet(names)
}

// limitGeneratedSecrets removes the secrets that a generated job does not name itself, unless its generator has them.
// checkGeneratedJob reports the others.
func (x *expressionScope) limitGeneratedSecrets(spec *jobspec.Spec) {
	if g := x.file.generator; g != nil {
		spec.Secrets = slices.DeleteFunc(spec.Secrets, func(name string) bool {
			named := slices.ContainsFunc(x.refs, func(ref expr.Reference) bool { return slices.Equal(ref, expr.Reference{"secrets", name}) })
			return !named && !slices.Contains(g.Generate.Secrets, name)
		})
	}
}
