// Package computed provides values that narwhal's ${…} cannot express, such as a shortened commit or the result of a
// regular expression. A small job computes them with a POSIX shell and passes them to other jobs as outputs.
//
// Invariant: the job has only the values that other jobs refer to, and is absent if there are none. It runs in every
// build in which one of those jobs can run.
//
// Start reading at Values.
package computed

import (
	"reflect"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// Values collects the computed values of a pipeline. Call Finish after the last job has been converted.
type Values struct {
	pipeline    *draft.Pipeline
	job         *draft.Job
	scripts     draft.Env    // by output name
	expressions draft.Env    // by output name
	readers     []draft.Text // references to the values that need the checkout
}

// New reserves the job that computes the values.
func New(p *draft.Pipeline, at draft.Pos) *Values {
	return &Values{pipeline: p, job: p.AddJob("variables", at)}
}

// Add returns a reference to the output of a script. The output's name is based on name.
func (v *Values) Add(name string, script draft.Text) draft.Text {
	return v.add(&v.scripts, name, script)
}

// Evaluate is Add for the source of an expression.
func (v *Values) Evaluate(name, source string) draft.Text {
	return v.add(&v.expressions, draft.Slug(name, "value"), draft.Expression(source))
}

func (v *Values) add(to *draft.Env, name string, value draft.Text) draft.Text {
	i := slices.IndexFunc(*to, func(old draft.Variable) bool { return old.Value == value })
	if i < 0 {
		i = len(*to)
		all := slices.Concat(v.scripts, v.expressions)
		to.Set(draft.Unique(name, func(name string) bool {
			_, taken := all.Get(name)
			return taken
		}), value)
	}
	return draft.Ref(v.prefix() + (*to)[i].Name)
}

// IsUsed reports whether a value has been added.
func (v *Values) IsUsed() bool { return len(v.scripts)+len(v.expressions) > 0 }

// Setting returns the value of a variable of the repository or the cluster, or "" if it is not set. Unlike ${name},
// the result passes lint without the variable. name must be a valid name.
func (v *Values) Setting(name string) draft.Text {
	return v.Add(name, `printf %s "$`+draft.Lit(name)+`"`)
}

// AddWithCheckout is Add for a script that reads the files of the repository.
func (v *Values) AddWithCheckout(name string, script draft.Text) draft.Text {
	ref := v.Add(name, script)
	v.readers = append(v.readers, ref)
	return ref
}

// Required returns a word for a script: a variable of the repository that the user must set, with a note in report.
// Until then its value is a host name that cannot exist. Only the jobs that use the value fail, and none falls back to
// a default host, as "docker login" does without one.
func (v *Values) Required(report *draft.Report, at draft.Pos, name, example string) draft.Text {
	report.Note(at, "narwhal does not know "+name+`; set it, as in "narwhal config set var.`+name+" "+example+`"`)
	return draft.Lit(`"${` + name + ":-" + draft.HostName(name) + `-is-not-set.invalid}"`)
}

// Word returns t as one word for a script. It returns false if t depends on the job, for example on its matrix.
func (v *Values) Word(t draft.Text) (word draft.Text, ok bool) {
	ok = true
	word = t.DoubleQuoted().Map(draft.Lit, func(ref string) draft.Text {
		name, isOutput := strings.CutPrefix(ref, v.prefix())
		if script, found := v.scripts.Get(name); found && isOutput {
			return "$(" + script.Value + ")"
		}
		ok = ok && !draft.DependsOnJob(ref)
		return draft.Ref(ref)
	})
	return word, ok
}

func (v *Values) prefix() string { return "needs." + v.job.Name + ".outputs." }

// Finish writes the job, and adds it to the dependencies of the jobs that use its outputs.
func (v *Values) Finish() {
	var used []string
	var dependents []*draft.Job
	for _, j := range v.pipeline.Jobs {
		refs, _ := j.Uses()
		refs = slices.DeleteFunc(refs, func(ref string) bool { return !strings.HasPrefix(ref, v.prefix()) })
		if len(refs) > 0 {
			j.Needs, used = append([]draft.Need{{Job: v.job.Name}}, j.Needs...), append(used, refs...)
			dependents = append(dependents, j)
		}
	}
	if len(used) == 0 {
		v.pipeline.Jobs = slices.DeleteFunc(v.pipeline.Jobs, func(j *draft.Job) bool { return j == v.job })
		return
	}
	v.job.Auxiliary = true
	v.job.When, v.job.Clone = buildsOf(dependents), draft.Clone{Skip: true}
	if slices.ContainsFunc(used, func(ref string) bool { return slices.Contains(v.readers, draft.Ref(ref)) }) {
		v.job.Clone = draft.Clone{Depth: 1}
	}
	step := v.job.AddStep("compute")
	step.Comments = []string{"Values that other jobs use, and that ${…} cannot express."}
	for _, s := range v.scripts {
		if slices.Contains(used, v.prefix()+s.Name) {
			step.Commands = append(step.Commands,
				`printf '`+draft.Lit(s.Name)+`=%s\n' "$(`+s.Value+`)" >>"$NARWHAL_OUTPUT"`)
		}
	}
	for _, e := range v.expressions {
		if slices.Contains(used, v.prefix()+e.Name) {
			v.job.Outputs = append(v.job.Outputs, draft.Pair{Name: e.Name, Value: e.Value})
		}
	}
	if step.Commands == nil {
		step.Commands = []draft.Text{"true"}
	}
}

// buildsOf returns conditions that match the events and refs of jobs, or nil for all builds. Without them, a build in
// which all these jobs are skipped would count as passed.
func buildsOf(jobs []*draft.Job) (all []draft.Condition) {
	dependsOnJob := func(glob draft.Text) bool { return slices.ContainsFunc(glob.Refs(), draft.DependsOnJob) }
	for _, j := range jobs {
		if j.When == nil {
			return nil
		}
		for _, own := range j.When {
			c := draft.Condition{Events: own.Events, Actions: own.Actions, Workflows: own.Workflows}
			if !slices.ContainsFunc(slices.Concat(own.Branches, own.Tags), dependsOnJob) {
				c.Branches, c.Tags = own.Branches, own.Tags
			}
			if reflect.ValueOf(c).IsZero() {
				return nil
			}
			if !slices.ContainsFunc(all, func(old draft.Condition) bool { return reflect.DeepEqual(old, c) }) {
				all = append(all, c)
			}
		}
	}
	return all
}
