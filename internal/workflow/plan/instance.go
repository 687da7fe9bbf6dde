package plan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/pipeline"
)

const (
	maxTimeout   = 7 * 24 * time.Hour
	maxGroupName = 400 // as at GitHub
	maxURL       = 1024
)

// instance is a declaration with one combination of its matrix.
type instance struct {
	*decl
	strategy    strategy
	combination combination
	index       int    // of the combination
	suffix      string // of its name
	runsIf      jobspec.States
	own         expr.Value // the contexts matrix, strategy and inputs
	scope       expr.Scope
	volumes     []string // the named volumes of its containers so far
}

// header returns the job without the settings that only steps need. It is complete even if there is an error.
func (in *instance) header() (pipeline.Job, error) {
	title, err := in.title()
	job := in.newJob(in.level, in.job.ID, title)
	job.Needs, job.Workflow.RunsIf = in.after, in.runsIf
	if in.strategy.hasMatrix {
		job.Of, job.Name, job.Matrix = job.Name, job.Name+in.suffix, in.combination.texts()
		job.FailFast, job.Workflow.MaxParallel = in.strategy.failFast, in.strategy.maxParallel
		job.Workflow.DynamicMatrix = in.hasDynamicMatrix()
	}
	groups, groupErr := withGroup(in.level.Groups, in.scope, in.job.Concurrency, job.Name)
	job.Workflow.Groups = groups
	return job, cmp.Or(in.at("name", err), in.at("concurrency", groupErr))
}

// title returns GitHub's name for the job. The values of the matrix are appended unless "name" has an expression.
func (in *instance) title() (string, error) {
	if !expr.HasExpression(expr.Str(in.job.Name)) {
		return titleLine(in.combination.title(cmp.Or(in.job.Name, in.job.ID))), nil
	}
	name, err := in.scope.Text(in.job.Name)
	if name = strings.TrimSpace(name); name == "" || err != nil {
		name = in.combination.title(in.job.ID)
	}
	return titleLine(name), err
}

// plan returns the job of a declaration that has steps. After an error it continues, because a placeholder needs the
// other settings.
func (in *instance) plan() pipeline.Job {
	job, err := in.header()
	fail(&job, err)
	fail(&job, in.at("continue-on-error", in.setAllowFailure(&job)))
	fail(&job, in.at("timeout-minutes", in.setTimeout(&job)))
	fail(&job, in.at("runs-on", in.setMachine(&job)))
	if job.Workflow.NotRun != "" && !in.trial {
		return in.notRun(job.Workflow.NotRun)
	}
	if job.Skip != "" && !in.trial {
		job.Workflow.RunsIf, job.Workflow.Failure = 0, ""
		return job
	}
	fail(&job, in.at("environment", in.setEnvironment(&job)))
	lateEnv, err := in.setContainer(&job)
	fail(&job, in.at("container", err))
	fail(&job, in.at("services", in.setServices(&job)))
	fail(&job, in.setProgram(&job, lateEnv))
	job.Steps, job.Credentials = in.stepNames(), in.credentials()
	job.Workflow.Called = in.level.called()
	in.warnWithheldIDTokens()
	steps := Steps{Repo: in.level.Repo, File: in.file.Path, List: in.job.Steps, Contexts: in.scope.Contexts}
	if !in.ended {
		steps.Contexts = steps.Contexts.With("needs", expr.Value{})
	}
	switch {
	case in.trial && in.index == 0: // the jobs of a matrix use the same actions
		in.trialSteps = append(in.trialSteps, steps)
	case !in.trial && job.Workflow.Failure == "":
		in.prepare(&job, steps)
		if job.Workflow.NotRun != "" {
			return in.notRun(job.Workflow.NotRun)
		}
	}
	return job
}

func (p *planner) prepare(job *pipeline.Job, steps Steps) {
	if p.input.Prepare != nil && p.fatal == nil {
		p.fatal = p.input.Prepare(job, steps)
	}
}

func (in *instance) setAllowFailure(job *pipeline.Job) error {
	v, err := in.scope.Expand(in.job.ContinueOnError)
	if err == nil {
		job.AllowFailure, err = toBool(v, false)
	}
	job.AllowErrors = job.AllowFailure
	return err
}

func (in *instance) setTimeout(job *pipeline.Job) error {
	v, err := in.scope.Expand(in.job.TimeoutMinutes)
	if err != nil {
		return err
	}
	minutes, err := toNumber(v, 0)
	switch {
	case minutes < 0:
		return fmt.Errorf("%s is negative", v)
	case minutes > maxTimeout.Minutes():
		job.Timeout = maxTimeout
		in.warnf("timeout-minutes", "a job can run for at most %.0f minutes", maxTimeout.Minutes())
	case minutes > 0:
		job.Timeout = max(time.Duration(minutes*float64(time.Minute)), time.Second)
	}
	return err
}

func (in *instance) setMachine(job *pipeline.Job) error {
	job.Workflow.MayNotRun = in.unreliable("runs-on")
	v, err := in.scope.Expand(in.job.RunsOn)
	labels, labelErr := runnerLabels(v)
	if err = cmp.Or(err, labelErr); err != nil && !in.guesses("runs-on") {
		return err
	}
	if in.previews() {
		labels = in.previewLabels(job.Name, labels)
	}

	m, unknown := in.rules.Resolve(labels, in.input.Work.Workflow.Runners.AMD64)
	switch {
	case m.Foreign != "" || m.Skip != "":
		in.withoutMachine(job, m)
		return nil
	case len(unknown) > 0 && !in.unreliable("runs-on") &&
		!slices.ContainsFunc(labels, func(l string) bool { return strings.EqualFold(l, "self-hosted") }):
		in.warnf("runs-on", "the job waits for a node with the label %s=true; to run it elsewhere, add a rule for %[1]q "+
			"to the setting runs-on", unknown[0])
	}
	if release := in.rules.MissingRelease(labels); release != "" && in.job.Container.IsNull() && !in.unreliable("runs-on") {
		in.warnf("runs-on", "there is no default image of Ubuntu %s, so the job runs in that of another release; "+
			`add the rule "ubuntu-%[1]s* image=IMAGE" to the setting runs-on`, release)
	}

	job.Image, job.Labels = m.Image, m.Labels
	job.Workflow.FixedRunner = in.input.Work.Workflow.Placeholder != nil && !in.outputMaySelectRunner()
	job.Workflow.AsRunner = m.User == runson.RunnerUser
	job.Resources = pipeline.Resources{
		CPU: cmp.Or(m.CPU, job.Resources.CPU), Memory: cmp.Or(m.Memory, job.Resources.Memory), Disk: m.Disk,
	}
	job.CPUBurst, job.AutoMemory = m.CPU == 0, m.Memory == 0
	return nil
}

// outputMaySelectRunner reports whether runs-on may depend on another job. A caller can pass an output as an input.
func (d *decl) outputMaySelectRunner() bool {
	refs := d.references("runs-on")
	return refs.Reads("needs") || len(d.level.Calls) > 0 && refs.Reads("inputs")
}

// unreliable reports whether a trial may have got a wrong value for a key.
func (d *decl) unreliable(key string) bool {
	return d.trial && expr.HasExpression(expr.List(d.values(key)...))
}

// runnerLabels returns the labels of an evaluated runs-on. A runner group counts as a label.
func runnerLabels(v expr.Value) (labels []string, err error) {
	items := toList(v)
	if v.Kind() == expr.Object {
		items = slices.Concat(toList(v.Get("labels")), toList(v.Get("group")))
	}
	for _, item := range items {
		label, err := toText(item)
		switch {
		case err != nil:
			return nil, err
		case label != display.Line(label, maxTitle):
			return nil, fmt.Errorf("invalid label %.60q; use one line of up to %d characters", label, maxTitle)
		case label != "":
			labels = append(labels, label)
		}
	}
	if len(labels) == 0 || len(labels) > 32 {
		return nil, fmt.Errorf("the value has %d labels; use 1 to 32, such as ubuntu-latest", len(labels))
	}
	return labels, nil
}

// environment returns the templates of the name and the URL of the job's environment.
func (d *decl) environment() (name, url expr.Value) {
	if e := d.job.Environment; e.Kind() == expr.Object {
		return e.Get("name"), e.Get("url")
	}
	return d.job.Environment, expr.Value{}
}

func (in *instance) setEnvironment(job *pipeline.Job) error {
	template, urlTemplate := in.environment()
	v, err := in.scope.Expand(template)
	if err != nil {
		return err
	}
	link, known := in.textIfKnown(in.scope, urlTemplate.String(), "github", "vars", "inputs", "matrix", "strategy")
	if v.Kind() == expr.Object { // the result of one expression
		v, link, known = v.Get("name"), v.Get("url").String(), true
	}
	name, err := toText(v)
	if err != nil || name == "" {
		return err
	}
	if job.Environment = identifier(name); job.Environment == "" {
		return fmt.Errorf("the name %.60q needs an ASCII letter or a digit", name)
	}
	if !known || link == "" || in.unreliable("environment") {
		return nil
	}
	if u, err := url.Parse(link); err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" || len(link) > maxURL {
		in.warnf("environment", "%.60q is not an http or https URL, so it is not shown", link)
	} else {
		job.EnvironmentURL = link
	}
	return nil
}

// withGroup appends the group of a "concurrency" value. It returns groups if there is none, or an error.
func withGroup(groups []jobspec.Group, scope expr.Scope, value expr.Value, holder string) ([]jobspec.Group, error) {
	if value.IsNull() {
		return groups, nil
	}
	v, err := scope.Expand(value)
	cancel, cancelErr := toBool(v.Get("cancel-in-progress"), false)
	if v.Kind() == expr.Object {
		v = v.Get("group")
	}
	name, nameErr := toText(v)
	name = display.Line(strings.ToLower(strings.Join(strings.Fields(name), " ")), 2*maxGroupName)
	switch err = cmp.Or(err, cancelErr, nameErr); {
	case err != nil:
		return groups, err
	case name == "":
		return groups, errors.New("the name of the group is empty")
	case len(name) > maxGroupName:
		return groups, fmt.Errorf("the name of the group has more than %d bytes", maxGroupName)
	case slices.ContainsFunc(groups, func(g jobspec.Group) bool { return g.Name == name }):
		return groups, fmt.Errorf("the workflow or its caller already holds the group %q, so this would wait forever; "+
			"use another name", name)
	}
	return append(slices.Clip(groups), jobspec.Group{Name: name, CancelInProgress: cancel, Holder: holder}), nil
}

// setProgram stores the part of the job that the supervisor evaluates, and the secrets that it reads. containerEnv
// holds the templates of the container's variables that a plan cannot contain.
func (in *instance) setProgram(job *pipeline.Job, containerEnv expr.Value) error {
	_, link := in.environment()
	program := workflow.Program{
		File: in.file.Path, Env: present(containerEnv, in.file.Env, in.job.Env),
		Defaults: present(in.file.Defaults, in.job.Defaults), Outputs: in.job.Outputs, EnvironmentURL: link.String(),
		Secrets: in.level.Secrets, Needs: in.needs, Steps: in.job.Steps,
	}
	if in.shared == nil { // the program is the same for all jobs of a matrix
		use := storedSecrets(append(programReferences(&program), in.serviceReferences()...), program.Secrets)
		program.Secrets = use.calls
		data, err := json.Marshal(program)
		if err != nil {
			return fmt.Errorf("encode the steps: %w", err)
		}
		in.shared = &jobspec.Spec{Program: string(data), Secrets: use.names, AllSecrets: use.all}
		in.bytes += len(data)
	}
	contexts, err := json.Marshal(in.own)
	if err != nil {
		return fmt.Errorf("encode the contexts: %w", err)
	}
	in.bytes += len(contexts)
	spec := job.Workflow
	spec.Program, spec.Contexts = in.shared.Program, string(contexts)
	spec.Secrets, spec.AllSecrets = in.shared.Secrets, in.shared.AllSecrets
	if in.skipsPagesSetup() {
		spec.SkippedActions = []string{workflow.ConfigurePages}
	}
	return nil
}

// stepNames returns a step for each of the job's top-level steps. A name that is not known yet keeps its expressions.
func (in *instance) stepNames() []pipeline.Step {
	steps := make([]pipeline.Step, len(in.job.Steps))
	for i, s := range in.job.Steps {
		name := cmp.Or(s.Name, "Run "+strings.TrimSpace(s.Uses+s.Run))
		if s.Name == "" {
			name, _, _ = strings.Cut(name, "\n")
		}
		if text, ok := in.textIfKnown(in.scope, name, "github", "vars", "inputs", "matrix", "strategy"); ok {
			name = text
		}
		steps[i].Name = cmp.Or(display.Line(strings.TrimSpace(name), maxTitle), fmt.Sprintf("Step %d", i+1))
		in.bytes += len(steps[i].Name)
	}
	return steps
}
