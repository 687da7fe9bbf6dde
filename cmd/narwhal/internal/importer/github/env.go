package github

import (
	"maps"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// variable is an entry of "env".
type variable struct {
	name   string
	values choices
	stored bool // it is in the output's env; otherwise each step computes it
}

func (j *job) variables(env *actionlint.Env) (all []variable) {
	if env == nil {
		return nil
	}
	if env.Expression != nil {
		j.problem(env.Expression.Pos, `"env" is an expression`, "list the variables")
	}
	for _, v := range inOrder(env.Vars, func(v *actionlint.EnvVar) *actionlint.Pos { return v.Name.Pos }) {
		all = append(all, variable{name: v.Name.Value, values: j.values(v.Value)})
	}
	return all
}

// store adds v to env. It returns false if only a shell can compute the value.
func (v variable) store(env *draft.Env) bool {
	text, ok := v.values.single()
	reference, _ := text.Name()
	switch {
	case !ok, strings.HasPrefix(v.name, "INPUT_"), strings.HasPrefix(v.name, "MATRIX_"):
		return false
	case !draft.IsVariableName(v.name): // only expressions can read it
	case v.name == "CI":
		return text == "true"
	case planned(text):
		env.Set(v.name, text)
	case strings.HasPrefix(reference, secretPrefix):
		env.Put(draft.Variable{Name: v.name, Secret: strings.TrimPrefix(reference, secretPrefix)})
	default:
		return false
	}
	return true
}

// define adds variables to the scope, and to env if possible.
func (j *job) define(in *actionlint.Env, env *draft.Env) {
	for _, v := range j.variables(in) {
		if v.stored = v.store(env); !draft.IsVariableName(v.name) {
			j.note(j.in.Pos, draft.Quote(v.name)+
				" is not a valid name of a variable, so only expressions get its value")
		}
		j.env = append(j.env, v)
	}
}

func (j *job) jobEnv() {
	if j.in.Container != nil {
		j.define(j.in.Container.Env, &j.out.Env)
	}
	j.define(j.flow.in.Env, &j.out.Env)
	j.define(j.in.Env, &j.out.Env)
}

func (j *job) lookup(name string) (variable, bool) {
	for _, v := range slices.Backward(j.env) {
		if strings.EqualFold(v.name, name) {
			return v, true
		}
	}
	return variable{}, false
}

// exported returns the spelling of a variable that an earlier script may write to GITHUB_ENV.
func (j *job) exported(name string) (string, bool) {
	for _, word := range identifiers(j.exports) {
		if strings.EqualFold(word, name) && containsAny(j.exports, word+"=", word+"<<") {
			return word, true
		}
	}
	return "", false
}

func (j *job) envValue(t term, name string) choices {
	if word, ok := j.exported(name); ok {
		return only(t, stringOf(shellVariable(word)))
	}
	if v, ok := j.lookup(name); ok {
		return within(t, v.values)
	}
	if len(j.out.Steps) > 0 { // a program may have exported it
		return only(t, stringOf(shellVariable(draft.SecretName(name))))
	}
	return only(t, value{})
}

func identifiers(script string) []string {
	return strings.FieldsFunc(script, func(c rune) bool { return !draft.IsVariableName("_" + string(c)) })
}

// runnerVariables defines the runner's variables that a script uses.
func (s *step) runnerVariables(script string) {
	files := map[string]draft.Text{"ENV": `"$NARWHAL_ENV"`, "STEP_SUMMARY": `"$NARWHAL_SUMMARY"`,
		"OUTPUT": outputFile, "PATH": pathFile}
	for _, name := range distinct(identifiers(script)) {
		context, key, _ := strings.Cut(name, "_")
		_, defined := s.lookup(name)
		if defined || !slices.Contains([]string{"GITHUB", "GITEA", "FORGEJO", "RUNNER"}, context) ||
			!containsAny(script, "$"+name, "${"+name, "$("+name, `"`+name+`"`, "'"+name+"'", "env."+name) ||
			strings.Contains(script+s.exports, name+"=") || name == "GITHUB_TOKEN" && s.flow.onGitHub() {
			continue
		}
		if file, ok := files[key]; ok {
			if name != "GITHUB_OUTPUT" { // run sets that one
				s.prologue = append(s.prologue, "export "+draft.Lit(name)+"="+file)
			}
			s.writes = append(s.writes, key)
			continue
		}
		e := evaluator{job: s.job}
		v := variable{name: name, values: e.context(s.scope, strings.ToLower(context), []string{strings.ToLower(key)})}
		if e.err != nil {
			s.problem(s.pos, "narwhal does not set $"+name, "use one of narwhal's variables, or a secret")
		} else if !v.store(&s.result.Env) {
			s.compute(name, v.values)
		}
	}
}

// computeEnv sets the variables that narwhal cannot compute. own is the index of the step's first variable.
func (s *step) computeEnv(own int) {
	for i, v := range s.env {
		_, exported := s.exported(v.name)
		hidden := slices.ContainsFunc(s.env[i+1:], func(later variable) bool { return later.name == v.name })
		if text, _ := v.values.single(); v.stored || hidden || exported && i < own || !draft.IsVariableName(v.name) ||
			len(v.values) == 1 && (text == shellVariable(v.name) || text == ref(shellPrefix+v.name+"-")) {
			continue
		}
		s.compute(v.name, within(s.scope, v.values))
	}
}

// compute adds a command that exports a variable.
func (s *step) compute(name string, all choices) {
	texts, conditions := all.byText()
	var b draft.Text
	for i, text := range texts {
		assignment := "export " + draft.Lit(name) + "=" + s.word(text)
		switch {
		case conditions[i].bounds().statuses&s.scope.statuses != s.scope.statuses:
			s.problem(s.pos, "a command cannot read the job's status", `use two steps with different "when"`)
		case len(texts) == 1:
			b = assignment
		case i == len(texts)-1:
			b += "se " + assignment + "; fi"
		default:
			b += "if " + s.shellCondition(conditions[i]) + "; then " + assignment + "\nel"
		}
	}
	if b != "" {
		s.prologue = append(s.prologue, b)
	}
}

// The files that replace GITHUB_OUTPUT and GITHUB_PATH.
const (
	outputFile = "/tmp/step-output"
	pathFile   = "/tmp/step-path"
)

// variablePrefix returns the start of the names of the variables that belong to the step.
func (s *step) variablePrefix() string {
	prefix := "steps_"
	if s.composite != nil {
		prefix += s.composite.prefix
	}
	return draft.SecretName(prefix+s.id) + "_"
}

// exportResults adds a step that turns the outputs and PATH entries of a script into variables for later steps.
func (s *step) exportResults(hasOutputs bool) {
	commands := s.recordOutcome()
	if slices.Contains(s.writes, "PATH") {
		commands = append(commands, "touch "+pathFile+"\n"+`while read -r dir; do PATH="$dir:$PATH"; done <`+pathFile+
			"\nrm "+pathFile+"\n"+`echo "PATH=$PATH" >>"$NARWHAL_ENV"`)
	}
	if hasOutputs {
		prefix := s.variablePrefix()
		s.outputs[s.id] = func(name string) choices {
			return always(stringOf(shellVariable(draft.SecretName(prefix + name))))
		}
		commands = append(commands, "touch "+outputFile,
			draft.Lit(`awk 'end != "" { print; if ($0 == end) end = ""; next }
  match($0, /=|<</) {
    name = toupper(substr($0, 1, RSTART - 1)); gsub(/[^A-Z0-9]/, "_", name)
    print "`+prefix+`" name substr($0, RSTART); if (RLENGTH == 2) end = substr($0, RSTART + 2)
  }' `)+outputFile+` >>"$NARWHAL_ENV"`, "rm "+outputFile)
	}
	if commands != nil {
		next := s.out.AddStep("export values")
		next.When, next.Commands = draft.Always(), commands
	}
}

// jobOutputs adds a step that writes the job's outputs.
func (j *job) jobOutputs() {
	if len(j.in.Outputs) == 0 {
		return
	}
	s := &step{job: j, pos: j.in.Pos, result: j.out.AddStep("outputs")}
	s.prologue = []draft.Text{"end=$(cat /proc/sys/kernel/random/uuid)"}
	for _, name := range slices.Sorted(maps.Keys(j.in.Outputs)) {
		s.compute("value", j.values(j.in.Outputs[name].Value))
		s.prologue = append(s.prologue, `[ -z "$value" ] || printf '%s\n' `+s.word(draft.Lit(name+"<<"))+
			`"$end" "$value" "$end" >>"$NARWHAL_OUTPUT"`)
	}
	s.result.When, s.result.Commands = draft.Always(), s.prologue
}
