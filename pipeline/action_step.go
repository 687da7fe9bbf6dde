package pipeline

// This file reads the parts of a step that the step runtime of workflows runs or evaluates.

import (
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// The keys that a step with "uses" or "run" may have.
var (
	runtimeStepKeys = []string{"name", "id", "if", "when", "needs", "env", "secrets", "timeout", "retry", "allow_failure"}
	usesStepKeys    = slices.Concat([]string{"uses", "with"}, runtimeStepKeys)
	runStepKeys     = slices.Concat([]string{"run", "shell", "workdir"}, runtimeStepKeys)
)

var (
	stepIDNames = keyNames{first: "a_", rest: "a0_-"}
	withMap     = &shape{kind: isMap, elem: &shape{kind: isText, nullable: true}, names: anyNames, nullable: true}
)

// StepRuntime returns Workflow or Runtime. It is nil if the job has neither.
func (j *Job) StepRuntime() *jobspec.Spec {
	if j.Workflow != nil {
		return j.Workflow
	}
	return j.Runtime
}

// RunsActions reports whether the job belongs to a workflow, or has a step with "uses" or "run".
func (j *Job) RunsActions() bool {
	return j.Workflow != nil || slices.ContainsFunc(j.Steps, func(s Step) bool { return s.runtimeKey() != "" })
}

// ownStepKeys returns the entries of a step that the readers of commands and containers handle. It reports the keys that
// do not fit the step's "uses" or "run".
func (r *reader) ownStepKeys(all []entry) []entry {
	kind, allowed := "uses", usesStepKeys
	if !hasEntry(all, kind) {
		kind, allowed = "run", runStepKeys
	}
	if e, ok := findEntry(all, "with"); ok && !hasEntry(all, kind) {
		r.errorf(e.at, `step: "with" holds the inputs of an action; add "uses", or write "settings" for a plugin`)
	}
	if !hasEntry(all, kind) {
		return all
	}
	for _, e := range all {
		switch {
		case slices.Contains(allowed, e.key):
		case slices.Contains(stepSection.exactlyOne[0], e.key):
			r.errorf(e.at, "step: set only one of %q and %q", kind, e.key)
		case e.key == "checkpoint":
			r.errorf(e.at, noCheckpoint, "this step", kind)
		default:
			r.errorf(e.at, "step: %q is not allowed with %q, which runs in the job's container; valid keys: %s", e.key, kind,
				strings.Join(allowed, ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return !slices.Contains(runtimeStepKeys, e.key) })
}

const noCheckpoint = `checkpoint: %s has %q, and a checkpoint cannot save the tools, masks and post steps of such a step; ` +
	`remove "checkpoint", or move that step after it`

// stepRuntime sets the Runtime of a step, if it needs one. Its other keys must have been read. outer is the job's
// innermost layer of variables.
func (r *reader) stepRuntime(step *Step, earlier []Step, n *yaml.Node, all []entry, outer *layer) {
	x, s := r.scope.expressions, jobspec.Step{}
	awaited := step.awaited(earlier)
	x.steps = stepIDs(earlier, func(k int) bool { return awaited[k] })
	s.If = r.stepIf(step, n, all)
	read := len(x.refs)
	if r.scope.env != outer {
		s.Env = r.lateVariables(r.scope.env, stepValueNames)
	}
	for _, e := range all {
		switch e.key {
		case "id":
			s.ID = r.stepID(e.value, stepIDs(earlier, func(int) bool { return true }))
		case "uses":
			r.readUses(&s, e, all)
		case "run":
			r.readRun(&s, e, all, step.Shell)
		}
	}
	if s.Source() != "" {
		step.Shell = ShellSh
	}
	if step.Skip != "" { // its expressions need no secrets and no outputs
		x.refs = x.refs[:read]
	}
	if !reflect.ValueOf(s).IsZero() {
		step.Runtime = &s
	}
}

// awaited reports for each earlier step whether s waits for it, directly or indirectly.
func (s *Step) awaited(earlier []Step) []bool {
	awaited, all := make([]bool, len(earlier)), false
	add := func(waiting *Step) {
		all = all || !waiting.Parallel
		for _, need := range waiting.Needs {
			awaited[need] = true
		}
	}
	add(s)
	for k := len(earlier) - 1; k >= 0; k-- {
		if all || awaited[k] {
			awaited[k] = true
			add(&earlier[k])
		}
	}
	return awaited
}

func stepIDs(steps []Step, selected func(i int) bool) (ids []string) {
	for i := range steps {
		if s := steps[i].Runtime; s != nil && s.ID != "" && selected(i) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func (r *reader) stepID(n *yaml.Node, earlier []string) string {
	r.checkSupport(n, "id")
	id, ok := r.rawScalar(n, "id", "a name")
	switch {
	case !ok:
	case !stepIDNames.valid(id, maxNameLen):
		r.errorf(n, "id: invalid name %s; use up to %d letters, digits, _ and -, starting with a letter or _", quote(id), maxNameLen)
	case slices.ContainsFunc(earlier, func(other string) bool { return strings.EqualFold(other, id) }):
		r.errorf(n, "id: an earlier step also has the id %s; give each a unique one", quote(id))
	}
	return id
}

// locate sets the position of a step with "uses" or "run", and checks that its job can run it.
func (r *reader) locate(s *jobspec.Step, e entry) {
	r.checkSupport(e.value, e.key)
	file, line := r.files.locate(e.value)
	s.File, s.Line, s.Column = file.name, line, e.value.Column
	x := r.scope.expressions
	if wrapper, ok := findEntry(slices.Concat(x.decl.settings, x.file.top.settings), "entrypoint"); ok {
		var argv []string
		if r.ignoreErrors(func() { argv = r.entrypoint(wrapper.value) }); len(argv) > 0 && argv[0] != "" {
			r.errorf(e.at, `%s: the job's "entrypoint" cannot start this step; set "entrypoint" in the steps that need it`, e.key)
		}
	}
}

func (r *reader) readUses(s *jobspec.Step, e entry, all []entry) {
	r.locate(s, e)
	text, ok := r.line(e.value, "uses", maxPathLen)
	if s.Uses = strings.TrimSpace(text); !ok {
		s.Uses = e.value.Value // it has a reference that is not known yet, or an error
	} else if _, err := jobspec.ParseUses(s.Uses); err != nil {
		r.errorf(e.value, "uses: %v", err)
	}
	with, ok := findEntry(all, "with")
	if !ok || isNull(with.value) {
		return
	}
	if _, ok := r.entries(with.value, "with"); !ok {
		return
	}
	names := make(map[string]bool)
	for _, input := range r.merged(with.value, "with") { // includes the keys that start with "x-"
		switch name := strings.ToLower(input.key); {
		case hasRefs(name):
			r.errorf(input.at, "with: the name of an input cannot have a reference or an expression")
		case names[name]:
			r.errorf(input.at, "with: duplicate key %s; the case of an input does not matter", quote(input.key))
		default:
			names[name] = true
			setEntry(&s.With, input.key, r.template(nil, input.value, "with."+short(input.key), stepValueNames))
		}
	}
}

// paramInScript matches a reference that a command would expand.
var paramInScript = lazyregexp.New(`\$\{((?:matrix|inputs|needs)\.[\w./-]+)\}`)

// readRun reads a step with "run". shell is the job's.
func (r *reader) readRun(s *jobspec.Step, e entry, all []entry, shell Shell) {
	r.locate(s, e)
	text, ok := r.rawScalar(e.value, "run", "a script")
	if ok && strings.TrimSpace(text) == "" {
		r.errorf(e.value, "run: must not be empty")
	}
	if m := paramInScript.FindStringSubmatch(text); m != nil {
		r.warnf(r.positionOf(e.value, m[0], 0), "run: %s is not expanded here; write ${{ %s }}", short(m[0]), short(m[1]))
	}
	s.Run, s.Shell = r.script(e.value, "run", r.restoreBang(e.value, text), stepValueNames), string(shell)
	if e, ok := findEntry(all, "shell"); ok {
		s.Shell = r.template(nil, e.value, "shell", stepValueNames)
	}
	if e, ok := findEntry(all, "workdir"); ok {
		s.Workdir = r.template(nil, e.value, "workdir", stepValueNames)
	}
}

// runtimeKey returns "uses" or "run" if the step has that key, and otherwise "".
func (s *Step) runtimeKey() string {
	switch {
	case s.Runtime.Source() == "":
		return ""
	case s.Runtime.Uses != "":
		return "uses"
	}
	return "run"
}
