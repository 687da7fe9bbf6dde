package pipeline

// This file reads ${needs.JOB.outputs.NAME}. A job that has such a reference is planned twice: first as a placeholder,
// in which the values are unknown, and again by follow_up.go when they are known.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	needsPrefix  = "needs."
	outputsInfix = ".outputs."
	// outputPrefix starts the names of the variables that pass outputs to commands.
	outputPrefix = "NARWHAL_NEEDS_"
)

var (
	outputRef      = &shape{kind: isOutputRef}
	conditionNames = keyNames{pattern: `^([A-Za-z_][A-Za-z0-9_]*|needs\..+\.outputs\..+|\$\{needs\..+\.outputs\..+\})$`}
)

// SplitOutputRef splits a reference such as "needs.build.outputs.version". ok is false if it has another form.
func SplitOutputRef(ref string) (job, name string, ok bool) {
	rest, hasPrefix := strings.CutPrefix(ref, needsPrefix)
	job, name, _ = strings.Cut(rest, outputsInfix)
	return job, name, hasPrefix && job != "" && CheckOutputName(name) == nil
}

// outputScope holds the outputs that one job can refer to, and records its references.
type outputScope struct {
	decl      *jobDecl
	values    map[string]string // by reference; nil until the job's dependencies have ended
	used      map[string]bool   // the references found so far
	variables map[string]string // the references in commands, by the name of their variable
	reads     int               // counts the uses of values that come from outputs, also indirect ones
	// awaitsResults is true if an expression needs the results of the job's dependencies.
	awaitsResults bool
}

func newOutputScope(decl *jobDecl, facts *Facts) *outputScope {
	o := &outputScope{decl: decl, used: make(map[string]bool), variables: make(map[string]string)}
	if facts != nil && facts.FollowUp != nil && facts.FollowUp.Deferred != nil {
		o.values = make(map[string]string)
		maps.Copy(o.values, facts.FollowUp.Outputs)
	}
	return o
}

// readCount returns o.reads. o is nil outside a job.
func (o *outputScope) readCount() int {
	if o == nil {
		return 0
	}
	return o.reads
}

// hasDynamicMatrix reports whether the job's matrix comes from outputs. o is nil outside a job.
func (o *outputScope) hasDynamicMatrix() bool { return o != nil && o.decl.dynamicMatrix != nil }

// lookup returns the value of an output. known is false if the job's dependencies have not ended.
func (o *outputScope) lookup(ref string) (value string, known bool, err error) {
	job, _, ok := SplitOutputRef(ref)
	switch {
	case !ok:
		return "", false, fmt.Errorf("${%s}: expected ${needs.JOB.outputs.NAME}", short(ref))
	case o == nil:
		return "", false, fmt.Errorf("${%s}: outputs are available only in a job", short(ref))
	case !slices.ContainsFunc(o.decl.needs, func(need posString) bool { return need.text == o.decl.qualify(job) }):
		return "", false, fmt.Errorf(`${%s}: job %s does not need %s; add it to "needs"`,
			short(ref), quote(o.decl.name), quote(job))
	}
	o.reads++
	o.used[o.decl.qualifyRef(ref)] = true
	return o.values[o.decl.qualifyRef(ref)], o.values != nil, nil
}

// qualifyRef returns a reference to an output with the full name of its job.
func (decl *jobDecl) qualifyRef(ref string) string {
	job, name, _ := SplitOutputRef(ref)
	return needsPrefix + decl.qualify(job) + outputsInfix + name
}

// conditionRef returns the reference for a key of "when.env". An output may be written with or without ${…}.
func conditionRef(key string) string {
	if ref, rest, ok := cutParamRef(key); ok && rest == "" && strings.HasPrefix(ref, needsPrefix) {
		return ref
	}
	return key
}

// variable returns the name of the variable that passes an output to a command.
func (o *outputScope) variable(ref string) (string, error) {
	job, name, _ := SplitOutputRef(ref)
	variable := variableOf(outputPrefix, job+"_"+name)
	if other := o.variables[variable]; other != "" && other != ref {
		return "", fmt.Errorf("${%s} and ${%s} both map to the variable %s; rename one",
			short(other), short(ref), short(variable))
	}
	o.variables[variable] = ref
	return variable, nil
}

// env returns the variables that pass outputs to a script, or to all of the job's commands if script is empty.
func (o *outputScope) env(script string) map[string]string {
	var env map[string]string
	for variable, ref := range o.variables {
		if o.values != nil && (script == "" || strings.Contains(script, "${"+variable+"}")) {
			setEntry(&env, variable, o.values[o.decl.qualifyRef(ref)])
		}
	}
	return env
}

// checkOutputUse returns an error if the value of a key must not depend on an output, as ref does.
func checkOutputUse(keyPath, ref string) error {
	top, _, _ := strings.Cut(keyPath, ".")
	var reason string
	switch {
	case top == "when":
		reason = `it cannot be a condition or a glob; use it as a key of "when.env"`
	case keyPath == "services.command", keyPath == "ready.command":
		reason = "it cannot be an argument; write the command as one string"
	case slices.Contains(fixedKeys, top), slices.Contains(fixedKeys, keyPath), keyPath == "environment",
		strings.HasPrefix(keyPath, "build.secrets"), strings.HasSuffix(keyPath, "."+fromSecretKey):
		reason = "it cannot be used for this key, which must be known when the build starts"
	default:
		return nil
	}
	return fmt.Errorf("${%s} comes from an output, so %s", short(ref), reason)
}

// fixedKeys are the keys that decide a job's access or its programs, and those that affect the whole build.
var fixedKeys = []string{
	"secrets", "environment.name", "docker", "privileged", "volumes", "devices", "gpus", "entrypoint",
	"generate.allow", "trigger.repo", "clone.merge", "needs", "permissions", "id_tokens", "vault", "uses",
}

// finishOutputs completes a job after all its keys have been read. If the job refers to outputs that are not known
// yet, it becomes a placeholder.
func (r *reader) finishOutputs(job *Job, o *outputScope, facts *Facts) {
	if o.values != nil {
		if env := o.env(""); env != nil {
			job.Env = overlay(job.Env, env)
		}
		return
	}
	r.useMatrixOutputs(o)
	if len(o.used) == 0 && !o.awaitsResults || facts == nil {
		return
	}
	job.Deferred = &Deferred{Job: job.Name, Build: facts.Build, Outputs: slices.Sorted(maps.Keys(o.used))}
	if o.hasDynamicMatrix() {
		job.Of, job.Shard = "", Shard{}
	}
	for _, e := range o.decl.settings {
		if e.key == "image" && strings.Contains(e.value.Value, "${") && job.Trigger == nil {
			job.Image = e.value.Value // for display, instead of the default image
		}
	}
	if c := job.Concurrency; c != nil && (c.Group == "" || c.Group[0] == ' ') { // the name is not known yet
		job.Concurrency = nil
	}
}

// String describes a placeholder. d may be nil.
func (d *Deferred) String() string {
	if d == nil {
		return ""
	}
	return "completed during the build from " + cmp.Or(strings.Join(d.Outputs, ", "), "the results of its needs")
}
