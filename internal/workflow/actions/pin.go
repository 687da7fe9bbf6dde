package actions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/actions/allowlist"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/nativecheckout"
	"github.com/codepr/narwhal/pipeline"
)

// Limits for one job.
const (
	maxUses      = 2000 // steps with "uses", counting those of a composite action each time that it is used
	maxCheckouts = 16   // further checkouts run the real action
)

// Steps describes the steps of a job.
type Steps struct {
	File string // the file that has them, for messages
	List []workflow.Step
	// Files replaces File for the steps of narwhal.yml, which includes can take from several files. It has one for each.
	Files []string
	// Tree has the files of the build's own commit.
	Tree pipeline.Tree
	// Contexts has the contexts that are known before the job runs. It must have github.
	Contexts expr.Value
	// Origin is the result of OpenWorkflow if the steps are in another repository.
	Origin *jobspec.Action
}

// Pin resolves the actions that a job's steps use, directly or through composite actions, and chooses its checkouts. If
// an action cannot be used, it sets the job's Failure. The error is transient.
//
// A placeholder never gets a Failure, because its follow-up plan may skip the job. Outside Overlap, the lookups run one
// after another.
func (r *Resolver) Pin(ctx context.Context, job *pipeline.Job, steps Steps) error {
	spec := job.StepRuntime()
	mountsSocket := spec.DockerUse().PrivateEngine
	spec.Actions, spec.Checkouts, spec.Docker = nil, nil, nil
	spec.Called.Pin(steps.Origin)
	p := &pinner{Resolver: r, job: job, spec: spec, own: steps.Tree, server: allowlist.DefaultServer(r.settings(), spec.File),
		placeholder: job.Deferred != nil, ofWorkflow: job.Workflow != nil, docker: dockerUse{mountsSocket: mountsSocket}}
	top := frame{file: steps.File, files: steps.Files, origin: steps.Origin, reached: expr.True, values: values{
		contexts: steps.Contexts, unknown: []expr.Reference{{"github", "token"}, {"github", "workspace"}},
	}}

	p.skipPagesSetup(top, steps.List)
	if err := p.walk(ctx, top, steps.List); err != nil {
		return err
	}
	p.finishHosted()

	if err := p.finishDocker(ctx, job); err != nil {
		return err
	}
	if len(p.failures) > 0 && !p.placeholder {
		spec.Failure, spec.Actions, spec.Checkouts, spec.Docker = p.failures[0].Error(), nil, nil, nil
	}
	if job.Workflow != nil { // in narwhal.yml, Clone describes the workspace
		job.Clone = CloneFor(spec, pipeline.Clone{Skip: true, Merge: job.Clone.Merge})
	}
	return nil
}

// CloneFor returns what the node must fetch for the checkouts and own actions of spec, in addition to clone.
func CloneFor(spec *jobspec.Spec, clone pipeline.Clone) pipeline.Clone {
	if clone.Skip {
		clone.Depth, clone.Skip = 1, len(spec.Checkouts) == 0 && !slices.ContainsFunc(spec.Actions, jobspec.Action.IsOwn)
	}
	for _, c := range spec.Checkouts {
		clone.Submodules, clone.LFS = clone.Submodules || c.Submodules, clone.LFS || c.LFS
		if c.Depth == 0 || clone.Depth != 0 && c.Depth > clone.Depth {
			clone.Depth = c.Depth
		}
	}
	return clone
}

// pinner holds the state of one call of Pin.
type pinner struct {
	*Resolver
	job         *pipeline.Job
	spec        *jobspec.Spec
	own         pipeline.Tree
	server      string // the default one
	placeholder bool
	ofWorkflow  bool

	visited  int
	paths    []string // of the native checkouts in subdirectories of the workspace
	latePath bool     // the path of a native checkout is known only in the job
	docker   dockerUse
	failures []error

	hostedUse hostedUse
}

// frame describes a list of steps: those of the job, or those of a composite action.
type frame struct {
	values
	file    string
	files   []string        // as in Steps
	origin  *jobspec.Action // the repository that has the file; nil for the build's own
	callers []string        // the files of the enclosing composite actions
	via     string          // the position of the job's step that leads here
	// optional is set if the job can pass without the current step.
	optional bool
	// reached says whether the job runs the current step if no step fails.
	reached expr.Truth
}

// fail records why a step cannot run.
func (p *pinner) fail(f frame, step *workflow.Step, err error) {
	p.failures = append(p.failures, fmt.Errorf("%s%s: %w", f.via, f.position(step), err))
}

func (f frame) position(step *workflow.Step) string {
	return fmt.Sprintf("%s:%d:%d: uses %s", f.file, step.Pos.Line, step.Pos.Column, step.Uses)
}

func (p *pinner) reference(uses jobspec.Uses, text string) reference {
	uses.Server = cmp.Or(uses.Server, p.server)
	return reference{uses, text}
}

// walk pins the actions of a list of steps.
func (p *pinner) walk(ctx context.Context, f frame, steps []workflow.Step) error {
	outer := f
	for i := range steps {
		step := &steps[i]
		f.optional = outer.optional || f.isOptional(step)
		f.reached = min(outer.reached, f.decide(step, &expr.Status{Success: true}))
		if f.files != nil {
			f.file = f.files[i]
		}
		p.docker.addStep(f, step)
		p.noteTests(f, step)
		if p.OnStep != nil && f.reached != expr.False {
			p.OnStep(p.job, step)
		}
		if step.Uses == "" || p.visited > maxUses {
			continue
		}
		if p.visited++; p.visited > maxUses {
			p.fail(f, step, fmt.Errorf("the job uses actions more than %d times; split it into several jobs", maxUses))
		} else if err := p.record(f, step, p.pinStep(ctx, f, step)); err != nil {
			return err
		}
	}
	return nil
}

// record records the error of a step, which may be nil. It returns a transient one instead.
func (p *pinner) record(f frame, step *workflow.Step, err error) error {
	if IsTransient(err) {
		return fmt.Errorf("%s: %w", f.position(step), err)
	}
	if err != nil {
		p.fail(f, step, err)
	}
	return nil
}

func (p *pinner) pinStep(ctx context.Context, f frame, step *workflow.Step) error {
	if a, ok := p.hosted(f, step); ok {
		return p.planHosted(f, a)
	}

	uses, err := jobspec.ParseUses(step.Uses)
	switch {
	case err != nil:
		return err
	case uses.Docker != "":
		return p.addImage(f, uses.Docker, true)
	case dockerinputs.ActionOf(step.Uses) != "":
		p.docker.steps = append(p.docker.steps, dockerStep{f, step, uses})
		return nil
	case uses.Local:
		return p.walkLocal(ctx, f, step, uses.Path)
	case uses.Self:
		return p.pinSelf(ctx, f, step, uses.Path)
	case jobspec.IsCheckout(step.Uses) && p.planCheckout(ctx, f, step, uses):
		return nil
	}
	return p.pinRemote(ctx, f, step, uses)
}

// pinRemote pins an action of another repository.
func (p *pinner) pinRemote(ctx context.Context, f frame, step *workflow.Step, uses jobspec.Uses) error {
	ref := p.reference(uses, step.Uses)
	v, err := p.resolve(ctx, ref, p.server)
	if err != nil {
		return err
	}
	pin := v.pin(ref)
	p.add(pin)
	return p.walkRemote(ctx, f, step, pin, v.dir, uses.Path)
}

func (p *pinner) add(a jobspec.Action) {
	if !slices.Contains(p.spec.Actions, a) {
		p.spec.Actions = append(p.spec.Actions, a)
	}
}

// planCheckout stages a checkout for a step that uses actions/checkout. It returns false if the step needs the action.
func (p *pinner) planCheckout(ctx context.Context, f frame, step *workflow.Step, uses jobspec.Uses) bool {
	known, unknown := f.evaluate(step.With)
	planned := nativecheckout.Plan(step.Uses, known, unknown, f.contexts.Get("github"))
	if len(planned.Stage) == 0 || len(p.spec.Checkouts)+len(planned.Stage) > maxCheckouts {
		return false
	}
	p.spec.Checkouts = append(p.spec.Checkouts, planned.Stage...)
	if dir := path.Join(".", known.Get("path").String()); dir != "." {
		p.paths = append(p.paths, dir)
	}
	p.latePath = p.latePath || slices.Contains(unknown, "path")
	if planned.MayNeedAction && !p.placeholder {
		ref := p.reference(uses, step.Uses)
		if v, err := p.resolve(ctx, ref, p.server); err == nil {
			p.add(v.pin(ref))
			p.spec.NodeJS = true
		} else if !errors.Is(err, errPostponed) {
			p.logOnce(fmt.Sprintf("warning: %s: if the node cannot supply the commit, the step needs git in its image: %v",
				f.position(step), err))
		}
	}
	return true
}

// walkLocal pins the actions that an action in the workspace uses, as it is in the commit. The job may still create or
// change the action, so a missing or invalid one is no failure.
func (p *pinner) walkLocal(ctx context.Context, f frame, step *workflow.Step, dir string) error {
	for _, checkout := range p.paths {
		if rest, ok := strings.CutPrefix(dir+"/", checkout+"/"); ok {
			dir = strings.TrimSuffix(rest, "/")
			break
		}
	}
	file := p.readAction(p.own, "", dir)
	for p.latePath && file.path == "" && dir != "" { // any leading part may be the path of that checkout
		_, dir, _ = strings.Cut(dir, "/")
		file = p.readAction(p.own, "", dir)
	}
	if file.readErr != nil && !isPermanent(file.readErr) {
		return transientError{file.readErr}
	}
	if file.action == nil {
		p.spec.NodeJS = true
		return nil
	}
	return p.descend(ctx, f, step, frame{file: file.path}, file.action)
}

// pinSelf pins an action in the repository of the file that has the step.
func (p *pinner) pinSelf(ctx context.Context, f frame, step *workflow.Step, dir string) error {
	pin := *cmp.Or(f.origin, &jobspec.Action{SHA: f.contexts.Get("github", "sha").String()})
	pin.Uses = step.Uses
	if len(f.callers) == 0 { // the supervisor knows the repository of an enclosing action
		p.add(pin)
	}
	if pin.IsOwn() {
		return p.walkLocal(ctx, f, step, dir)
	}
	root, err := p.pinnedFiles(ctx, pin)
	if err != nil {
		return transientError{err}
	}
	return p.walkRemote(ctx, f, step, *f.origin, root, dir)
}

// walkRemote pins the actions that an action of another repository uses. root has the repository's files.
func (p *pinner) walkRemote(ctx context.Context, f frame, step *workflow.Step, pin jobspec.Action, root, dir string) error {
	file := p.readAction(dirTree(root), pin.Name+"@"+pin.SHA, dir)
	switch {
	case file.readErr != nil:
		return file.readErr
	case len(file.invalid) > 0:
		return file.invalid[0]
	case file.action != nil:
		return p.descend(ctx, f, step, frame{file: file.path, origin: &pin}, file.action)
	}
	return fmt.Errorf("commit %s has no %s; check the path", pin.SHA, path.Join(dir, "action.yml"))
}

// descend pins the steps of an action that step uses. inner has the action's file and origin.
func (p *pinner) descend(ctx context.Context, f frame, step *workflow.Step, inner frame, action *workflow.Action) error {
	if action.Image != "" {
		return p.addDockerAction(f, action, inner.origin == nil)
	}
	p.spec.NodeJS = p.spec.NodeJS || action.Main != ""
	if slices.Contains(f.callers, inner.file) { // the supervisor limits the depth of the recursion
		return nil
	}
	inner.values, inner.optional = f.valuesFor(action, step.With), f.optional
	inner.reached = f.reached
	inner.callers = append(slices.Clip(f.callers), inner.file)
	inner.via = cmp.Or(f.via, f.position(step)+": ")
	return p.walk(ctx, inner, action.Steps)
}

// actionFile is the result of reading an action. If the directory has none, it is the zero value.
type actionFile struct {
	path    string // for messages
	action  *workflow.Action
	invalid pipeline.Errors
	readErr error
}

// readAction reads the action in a directory. repo identifies the tree, and is empty for the build's own commit.
func (r *Resolver) readAction(tree pipeline.Tree, repo, dir string) actionFile {
	key := repo + "\x00" + dir
	if file, ok := r.actions[key]; ok {
		return file
	}
	var file actionFile
	for _, name := range append([]string{"action.yml", "action.yaml"}, workflow.DockerfileNames...) {
		data, err := tree.ReadFile(path.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		file.path, file.readErr = path.Join(repo, dir, name), err
		if slices.Contains(workflow.DockerfileNames, name) {
			file.action = workflow.DockerAction(name)
		} else if err == nil {
			file.action, file.invalid = workflow.ReadAction(file.path, data)
		}
		break
	}
	if r.actions == nil {
		r.actions = map[string]actionFile{}
	}
	r.actions[key] = file
	return file
}
