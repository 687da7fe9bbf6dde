package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/pipeline"
)

// decl is an entry of "jobs" that is being planned.
type decl struct {
	*planner
	level level
	file  *workflow.Workflow
	job   *workflow.Job

	needs []workflow.Need
	after []string   // the names of the jobs that it depends on
	scope expr.Scope // github, vars and inputs, and needs if ended is set
	ended bool       // its dependencies have ended, or it has none

	// indirect has the indirect dependencies that its condition reads, and indirectContext their part of "needs" once
	// they have ended.
	indirect        []workflow.Need
	indirectContext expr.Value

	shared *jobspec.Spec // the program and the secrets, once the first job of the matrix has them

	conditional bool // a preview cannot decide its condition
}

func (p *planner) declare(lv level, w *workflow.Workflow, job *workflow.Job) *decl {
	return &decl{
		planner: p, level: lv, file: w, job: job, ended: len(job.Needs) == 0,
		scope: expr.Scope{Contexts: p.contextsOf(lv).With("needs", expr.Map())},
	}
}

// expand returns the jobs of a declaration, including those of a workflow that it calls. As at GitHub, a job's condition
// is evaluated before its matrix.
func (p *planner) expand(d *decl) part {
	if !p.spend(0) {
		return part{need: d.need()}
	}
	runsIf, err := d.runsIf()
	if p.previews() {
		runsIf, err = d.previewIf(runsIf, err)
	}
	if errs := d.file.UnsupportedIn(d.job); len(errs) > 0 {
		err = errs
	}
	switch {
	case d.input.Work.Commit.Activity != nil && !d.trial && !p.previews() && d.scope.Waives(d.job.If):
		waived := d.skipped(d.falseCondition())
		waived.jobs[0].Waived = true
		return waived
	case runsIf == 0:
		return d.skipped(d.falseCondition())
	case d.isRepeated():
		return d.skipped(noChange)
	case p.rules.ForJob(p.ruleName(d.level, d.job.ID)) == runson.Skip:
		return d.leftOut(runsIf)
	case err != nil:
		return d.failed(runsIf, err)
	case !d.ended && !p.trial && !p.previews() && d.planReferences().Reads("needs"):
		return d.placeholder(runsIf)
	}
	all := d.instances(runsIf)
	if err := d.checkOutputs(all.need); err != nil && p.previews() { // a trial needs only the recorded mistake
		return d.failed(runsIf, err)
	}
	return all
}

func (d *decl) need() workflow.Need { return workflow.Need{ID: d.job.ID, Key: d.level.Key + d.job.ID} }

// single returns one job in place of the declaration's matrix or call.
func (d *decl) single(runsIf jobspec.States) pipeline.Job {
	title := d.job.Name // GitHub shows the expressions that it cannot evaluate
	if text, ok := d.textIfKnown(d.scope, title, "github", "vars", "inputs"); ok {
		title = text
	}
	job := d.newJob(d.level, d.job.ID, titleLine(cmp.Or(title, d.job.ID)))
	job.Needs, job.Workflow.RunsIf = d.after, runsIf
	if allowed, err := toBool(d.job.ContinueOnError, false); err == nil {
		job.AllowFailure, job.AllowErrors = allowed, allowed
	}
	return job
}

func (d *decl) skipped(reason string) part {
	job := d.single(0)
	job.Skip = reason
	return part{jobs: []pipeline.Job{job}, need: d.need()}
}

func (d *decl) failed(runsIf jobspec.States, err error) part {
	job := d.single(runsIf)
	fail(&job, err)
	return part{jobs: []pipeline.Job{job}, need: d.need()}
}

func (d *decl) falseCondition() string {
	return fmt.Sprintf("the condition %q is false", display.Line(strings.Join(strings.Fields(d.job.If), " "), 200))
}

// runsIf returns the states in which the job's condition holds, may hold, or cannot be evaluated.
func (d *decl) runsIf() (states jobspec.States, failure error) {
	condition, err := expr.ParseCondition(d.job.If, nil)
	switch {
	case err != nil || d.trial:
		return jobspec.AllStates, nil // UnsupportedIn reports the error
	case d.ended || !condition.References().Reads("needs"):
	case condition.CallsStatus():
		return jobspec.AllStates, nil
	default:
		return jobspec.Succeeded, nil
	}

	contexts := d.scope.Contexts.With("needs", d.scope.Contexts.Get("needs").Merge(d.indirectContext))
	for state, status := range jobspec.AllStates.Statuses() {
		holds, err := expr.Scope{Contexts: contexts, Status: status}.Condition(d.job.If)
		if holds || err != nil {
			states |= state
		}
		failure = cmp.Or(failure, err)
	}
	return states, d.at("if", failure)
}

// instances returns the jobs of each combination of the matrix.
func (d *decl) instances(runsIf jobspec.States) part {
	s, err := readStrategy(d.scope, d.job.Strategy)
	switch err = d.at("strategy", err); {
	case len(s.combinations) == 0 && (d.trial || d.guesses("strategy")):
		s = strategy{combinations: []combination{{}}}
	case err != nil:
		return d.failed(runsIf, err)
	case len(s.combinations) == 0:
		empty := d.skipped(`"exclude" removes every combination of the matrix`)
		empty.jobs[0].Disabled = !d.hasDynamicMatrix()
		return empty
	}
	all := part{need: d.need()}
	for i, suffix := range s.suffixes() {
		in := &instance{decl: d, strategy: s, combination: s.combinations[i], index: i, suffix: suffix, runsIf: runsIf}
		in.own = s.contexts(i).With("inputs", d.scope.Contexts.Get("inputs"))
		in.scope = expr.Scope{Contexts: d.scope.Contexts.Merge(in.own)}
		if !d.spend(len(d.after) * len(d.level.Name)) {
			break
		}
		if job, ok := in.skipIfDeployed(); ok {
			all.jobs = append(all.jobs, job)
			continue
		}
		if d.job.Uses == "" {
			all.jobs = append(all.jobs, in.plan())
			continue
		}
		called := in.call()
		all.jobs = append(all.jobs, called.jobs...)
		if !called.need.Outputs.IsNull() {
			all.need = called.need
		}
	}
	return all
}

// values returns the value of one of the job's keys, with the others that its result depends on.
func (d *decl) values(key string) []expr.Value {
	j := d.job
	return map[string][]expr.Value{
		"name": {expr.Str(j.Name)}, "strategy": {j.Strategy}, "concurrency": {j.Concurrency}, "runs-on": {j.RunsOn},
		"container": {j.Container}, "services": {j.Services, d.envOfServices()}, "environment": {j.Environment},
		"timeout-minutes": {j.TimeoutMinutes}, "continue-on-error": {j.ContinueOnError}, "with": {j.With},
		"secrets": {j.Secrets},
	}[key]
}

// references returns what one of the job's keys reads, also through the matrix.
func (d *decl) references(key string) expr.References {
	refs := expr.ReferencesIn(d.values(key)...)
	if refs.Reads("matrix") || refs.Reads("strategy") {
		refs = append(refs, expr.ReferencesIn(d.job.Strategy)...)
	}
	return refs
}

// at adds the position of one of the job's keys to an error, which may be nil. It records the error as a mistake unless
// the key's value depends on the build.
func (d *decl) at(key string, err error) error {
	if err == nil || d.guesses(key) {
		return nil
	}
	if readsOnly(d.references(key), "matrix", "strategy", "secrets", "env") {
		return d.mistake(key, err.Error())
	}
	return d.position(key, err.Error())
}

// mistake returns an error that every build would have.
func (d *decl) mistake(key, message string) error {
	e := d.position(key, message)
	d.mistakes = appendNew(d.mistakes, e)
	return e
}

func (d *decl) warnf(key, format string, args ...any) {
	d.warnings = appendNew(d.warnings, d.position(key, fmt.Sprintf(format, args...)))
}

func (d *decl) position(key, message string) pipeline.Error {
	pos := cmp.Or(d.job.KeyPos[key], d.job.Pos)
	return pipeline.Error{File: d.file.Path, Line: pos.Line, Column: pos.Column, Message: key + ": " + message}
}

// textIfKnown evaluates a template that reads only the given contexts.
func (d *decl) textIfKnown(scope expr.Scope, template string, contexts ...string) (string, bool) {
	if d.ended {
		contexts = append(contexts, "needs")
	}
	refs := expr.ReferencesIn(expr.Str(template))
	text, err := scope.Text(template)
	return text, err == nil && readsOnly(refs, contexts...) && !readsRunner(refs)
}

func readsOnly(refs expr.References, contexts ...string) bool {
	return !slices.ContainsFunc(refs, func(r expr.Reference) bool { return !slices.Contains(contexts, contextOf(r)) })
}

// contextOf returns the context of a reference, with "github" for its other names.
func contextOf(r expr.Reference) string {
	if slices.Contains([]string{"gitea", "forge", "forgejo"}, r[0]) {
		return "github"
	}
	return r[0]
}

// readsRunner reports whether a reference is to a value that exists only once the job has started.
func readsRunner(refs expr.References) bool {
	return slices.ContainsFunc(refs, func(r expr.Reference) bool {
		isWorkspace := contextOf(r) == "github" && len(r) > 1 && strings.EqualFold(r[1], "workspace")
		return isWorkspace || r[0] == "runner" || r[0] == "job"
	})
}
