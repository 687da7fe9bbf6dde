package plan

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// GitHub's limits for one run.
const (
	maxLevels      = 10 // including the workflow that the event started
	maxCalledFiles = 50
)

// source identifies a workflow file like the same fields of level.
type source struct{ repo, path string }

// errNoTree is returned for a file that Input provides no means to read.
var errNoTree = errors.New("the called workflow is not available here")

// call returns the jobs of the workflow that the instance calls.
func (in *instance) call() part {
	job, headerErr := in.header()
	called, err := in.expandCall(&job, headerErr)
	if err != nil {
		fail(&job, err)
		return part{jobs: []pipeline.Job{job}, need: in.need()}
	}
	return called
}

// expandCall is like call. job describes the call itself. A trial continues after an error in a value.
func (in *instance) expandCall(job *pipeline.Job, headerErr error) (part, error) {
	from, w, err := in.callee()
	if errors.Is(err, errNoTree) {
		return part{}, in.position("uses", err.Error())
	} else if err != nil {
		return part{}, in.at("uses", err)
	}
	if errs := workflow.CheckCall(in.file, in.job, w, in.credentials()); len(errs) > 0 {
		for _, e := range errs {
			in.mistakes = appendNew(in.mistakes, e)
		}
		return part{}, errs
	}
	declared := w.Event("workflow_call")
	inputs, err := in.inputs(declared.Inputs)
	if err = cmp.Or(headerErr, in.at("with", err)); err != nil && !in.trial {
		return part{}, err
	}
	spec := job.Workflow
	lv := level{
		Repo: from.repo, Path: from.path, Name: job.Name + "/", Key: spec.Key + "/", Title: spec.Title + " / ",
		Inputs: inputs, Groups: spec.Groups, Secrets: in.passedSecrets(), Credentials: in.credentials(),
		Calls: append(slices.Clip(spec.Calls), jobspec.Call{
			Name: job.Name, Of: job.Of, RunsIf: spec.RunsIf, FailFast: job.FailFast, MaxParallel: spec.MaxParallel,
			DynamicMatrix: spec.DynamicMatrix,
		}),
	}
	lv.DynamicInputs = in.dynamicInputs(declared.Inputs)
	lv.guessedInputs = in.guesses("with")
	jobs, needs, err := in.expandWorkflow(lv, w, job.Name, in.after)
	need := in.need()
	if need.Outputs = declared.Outputs; !need.Outputs.IsNull() {
		refs := expr.ReferencesIn(need.Outputs)
		need.Jobs = slices.DeleteFunc(needs, func(n workflow.Need) bool { return !refs.Reads("jobs", n.ID) })
		if refs.Reads("inputs") {
			need.Inputs = inputs
		}
	}
	return part{jobs: jobs, need: need}, err
}

// callee reads the workflow that the job calls. A local path is in the repository of the calling file.
func (d *decl) callee() (from source, w *workflow.Workflow, err error) {
	uses, err := jobspec.ParseUses(d.job.Uses)
	if err != nil {
		return from, nil, err
	}
	if len(d.level.Calls)+1 == maxLevels {
		return from, nil, fmt.Errorf("workflows can be nested at most %d levels deep; check for a cycle of calls", maxLevels)
	}
	from = source{d.level.Repo, uses.Path}
	if uses.Repo != "" {
		from.repo = d.job.Uses
	}
	if from == (source{d.level.Repo, d.level.Path}) {
		return from, nil, errors.New("a workflow cannot call itself")
	}
	w, err = d.load(from)
	return from, w, err
}

// load reads a workflow once. An error that is not the workflow's fault also ends the plan.
func (p *planner) load(from source) (*workflow.Workflow, error) {
	if w := p.files[from]; w != nil {
		return w, nil
	}
	if len(p.files) == maxCalledFiles {
		return nil, fmt.Errorf("a workflow can call at most %d different workflows", maxCalledFiles)
	}
	name := from.path
	if from.repo != "" {
		name = remoteName(from)
	}
	data, err := p.readFile(from)
	if _, refused := errors.AsType[pipeline.RepoError](err); refused || errors.Is(err, errNoTree) {
		return nil, err
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s does not exist", name)
	} else if err != nil {
		p.fatal = cmp.Or(p.fatal, err)
		return nil, err
	}
	p.bytes += len(data)
	w, errs := workflow.Read(name, data)
	if len(errs) > 0 {
		return nil, errs
	}
	p.files[from] = w
	return w, nil
}

func (p *planner) readFile(from source) (data []byte, err error) {
	tree := p.input.Tree
	if from.repo != "" {
		if p.input.Open == nil {
			return nil, errNoTree
		}
		if tree, err = p.input.Open(p.base.File, from.repo); err != nil {
			return nil, err
		}
	}
	if tree == nil {
		return nil, errNoTree
	}
	return tree.ReadFile(from.path)
}

// remoteName returns the name of another repository's file for messages.
func remoteName(from source) string {
	uses, _ := jobspec.ParseUses(from.repo) // callee has parsed it
	return uses.Repo + "/" + from.path + "@" + uses.Ref
}

// called returns jobspec.Spec.Called for the jobs of a level. Input.Prepare pins it.
func (lv level) called() jobspec.Source {
	if len(lv.Calls) == 0 {
		return jobspec.Source{}
	}

	uses, _ := jobspec.ParseUses(lv.Repo) // zero for the build's own repository
	return jobspec.Source{Repo: uses.Repo, Path: lv.Path, Ref: uses.Ref}
}

// inputs returns the inputs context of the called workflow. It is complete even if there is an error.
func (in *instance) inputs(declared []workflow.Input) (inputs expr.Value, failure error) {
	fields := make([]expr.Field, len(declared))
	for i, input := range declared {
		template, given := in.job.With.Lookup(input.Name)
		if !given {
			template = input.Default
		}
		v, err := in.scope.Expand(template)
		v, typeErr := convertInput(v, input.Type)
		if err = cmp.Or(err, typeErr); err != nil && failure == nil {
			failure = fmt.Errorf("%s: %w", input.Name, err)
		}
		fields[i] = expr.Field{Key: input.Name, Value: v}
	}
	return expr.Map(fields...), failure
}

func convertInput(v expr.Value, kind string) (expr.Value, error) {
	switch kind {
	case "boolean":
		b, err := toBool(v, false)
		return expr.Boolean(b), err
	case "number":
		n, err := toNumber(v, 0)
		return expr.Num(n), err
	}
	text, err := toText(v)
	return expr.Str(text), err
}

// passedSecrets returns the mappings that lead to the secrets of the called workflow.
func (in *instance) passedSecrets() []workflow.SecretMapping {
	if in.job.InheritSecrets {
		return in.level.Secrets
	}
	mapping := workflow.SecretMapping{Values: in.job.Secrets}
	refs := expr.ReferencesIn(in.job.Secrets)
	for _, name := range []string{"inputs", "matrix", "strategy", "needs"} {
		if refs.Reads(name) {
			mapping.Contexts = mapping.Contexts.With(name, in.scope.Contexts.Get(name))
		}
	}
	return append(slices.Clip(in.level.Secrets), mapping)
}
