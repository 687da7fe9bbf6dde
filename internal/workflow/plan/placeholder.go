package plan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// deferred is the Program of a placeholder. It is replicated state: add fields, but do not rename them.
type deferred struct {
	Level level           `json:"level"`
	Job   string          `json:"job"`
	Needs []workflow.Need `json:"needs"`
	// Indirect has the further dependencies that only the condition sees.
	Indirect []workflow.Need `json:"indirect,omitempty"`
	// Access lists the permissions on the host that its jobs may ask for.
	Access []string `json:"access,omitempty"`
}

// planReferences returns the references in all values that the planner evaluates.
func (d *decl) planReferences() expr.References {
	j := d.job
	container, _ := splitContainer(j.Container) // the supervisor evaluates the variables that read needs
	refs := expr.ReferencesIn(expr.Str(j.Name), j.Strategy, j.Concurrency, j.RunsOn, container, j.Services,
		d.envOfServices(), j.TimeoutMinutes, j.ContinueOnError, j.With, j.Secrets)
	if condition, err := expr.ParseCondition(j.If, nil); err == nil {
		refs = append(refs, condition.References()...)
	}
	return refs
}

// indirectNeeds returns the indirect dependencies that the job's condition reads. parts has all its dependencies. At
// GitHub, "needs" has them in a job's "if" and nowhere else, although its manual says that it never does.
func (d *decl) indirectNeeds(parts map[string]part) (needs []workflow.Need) {
	condition, err := expr.ParseCondition(d.job.If, nil)
	if err != nil || !condition.References().Reads("needs") {
		return nil
	}

	refs := condition.References()
	all := slices.Clone(d.job.Needs)
	for i := 0; i < len(all); i++ {
		for _, id := range d.file.Job(all[i]).Needs {
			if slices.Contains(all, id) {
				continue
			}
			all = append(all, id)
			if refs.Reads("needs", id) {
				needs = append(needs, parts[id].need)
			}
		}
	}
	return needs
}

// placeholder returns a job that stands for the declaration until its dependencies have ended. A trial without their
// results finds the secrets, environments and host access that its jobs can have.
func (d *decl) placeholder(runsIf jobspec.States) part {
	d.trial, d.trialSteps = true, nil
	warnings := d.warnings
	tried := d.instances(runsIf)
	d.trial, d.warnings = false, warnings // the follow-up plan reports those of the real jobs
	if err := d.checkOutputs(tried.need); err != nil {
		return d.failed(runsIf, err)
	}
	job := d.single(runsIf)
	job.Deferred = &pipeline.Deferred{Job: job.Name}
	state := deferred{Level: d.level, Job: d.job.ID, Needs: d.needs, Indirect: d.indirect}
	for i := range tried.jobs {
		state.Access = addAccess(&job, &tried.jobs[i], state.Access)
	}
	if all := job.Workflow.Environments; len(all) == 1 {
		job.Environment = all[0]
	}
	data, err := json.Marshal(state)
	if err != nil {
		return d.failed(runsIf, fmt.Errorf("encode the placeholder: %w", err))
	}
	d.bytes += len(data)
	job.Workflow.Program = string(data)
	d.markPlaceholder(job.Workflow, tried.jobs)
	d.preparePlaceholder(&job)
	return part{jobs: []pipeline.Job{job}, need: tried.need}
}

// checkOutputs returns an error if the outputs of a call read inputs that are not known when its dependents are planned.
func (d *decl) checkOutputs(call workflow.Need) error {
	if d.ended || !hasInputs(call) || !expr.ReferencesIn(d.job.With, d.job.Strategy).Reads("needs") {
		return nil
	}
	return d.mistake("with", `the outputs of a workflow cannot read "inputs" if its call reads "needs"; `+
		"pass the value through an output of one of its jobs")
}

func hasInputs(n workflow.Need) bool {
	return !n.Inputs.IsNull() || slices.ContainsFunc(n.Jobs, hasInputs)
}

// preparePlaceholder pins the actions of the trial's jobs, so that the follow-up plan uses the same commits. The
// placeholder also gets the capabilities that their steps need.
func (d *decl) preparePlaceholder(job *pipeline.Job) {
	for _, steps := range d.trialSteps {
		tried := *job
		tried.Workflow = new(*job.Workflow)
		d.prepare(&tried, steps)
		job.Workflow.MayNotRun = tried.Workflow.MayNotRun
		addDocker(job.Workflow, tried.Workflow.DockerUse())
		for _, action := range tried.Workflow.Actions {
			if !slices.Contains(job.Workflow.Actions, action) {
				job.Workflow.Actions = append(job.Workflow.Actions, action)
			}
		}
	}
}

// addDocker extends a placeholder to cover the engine and the builder of a job.
func addDocker(placeholder *jobspec.Spec, use jobspec.Docker) {
	if all := placeholder.DockerUse(); use.Engine || use.PrivateEngine || use.Builder {
		placeholder.Docker = &jobspec.Docker{
			Engine: use.Engine || all.Engine, PrivateEngine: use.PrivateEngine || all.PrivateEngine, Builder: use.Builder || all.Builder,
		}
	}
}

// addAccess extends a placeholder to cover a job. It returns access with the job's permissions on the host.
func addAccess(placeholder, job *pipeline.Job, access []string) []string {
	spec := placeholder.Workflow
	spec.Secrets = sortedSet(slices.Concat(spec.Secrets, job.Workflow.Secrets))
	spec.AllSecrets = spec.AllSecrets || job.Workflow.AllSecrets
	addDocker(spec, job.Workflow.DockerUse())
	if placeholder.Credentials == nil || job.Credentials.WantsIDTokens() { // only that decides who may open a shell
		placeholder.Credentials = job.Credentials
	}
	if job.Environment != "" {
		spec.Environments = sortedSet(append(spec.Environments, job.Environment))
	}
	for _, host := range hostAccess(job) {
		if !slices.Contains(access, host.String()) {
			access = append(access, host.String())
			// A service for each, so that the rules for capabilities apply to the placeholder.
			placeholder.Services = append(placeholder.Services, pipeline.Service{
				Name: fmt.Sprintf("container-%d", len(access)), Image: job.Image, Host: host,
			})
		}
	}
	return access
}

func hostAccess(job *pipeline.Job) []*pipeline.HostAccess {
	all := []*pipeline.HostAccess{job.Host}
	for _, s := range job.Services {
		all = append(all, s.Host)
	}
	return slices.DeleteFunc(all, func(h *pipeline.HostAccess) bool { return h == nil })
}

// FollowUp returns the jobs that replace the placeholder of a follow-up plan job. They inherit its dependencies.
func FollowUp(in Input) (pipeline.Pipeline, error) {
	a := in.Work.Workflow
	var state deferred
	if err := json.Unmarshal([]byte(a.Placeholder.Program), &state); err != nil {
		return pipeline.Pipeline{}, fmt.Errorf("decode the placeholder: %w", err)
	}
	name, _, _ := strings.Cut(state.Level.Name, "/")
	p := newPlanner(&in, name, a.Placeholder.File)
	p.setBase(jobspec.Spec{
		File: a.Placeholder.File, Workflow: a.Placeholder.Workflow, EventInputs: a.Placeholder.EventInputs,
		RunID: a.Placeholder.RunID, RunNumber: a.Placeholder.RunNumber, RunName: a.Placeholder.RunName,
		Action: a.Placeholder.Action, Label: a.Placeholder.Label,
	})
	w, err := p.load(source{state.Level.Repo, state.Level.Path})
	if err != nil {
		return pipeline.Pipeline{}, err
	}
	job := w.Job(state.Job)
	if job == nil {
		return pipeline.Pipeline{}, fmt.Errorf("%s no longer has the job %s; retry the whole build", w.Path, state.Job)
	}
	jobs := p.declare(state.Level, w, job).replace(&state, a)
	for i := range jobs {
		checkAccess(&jobs[i], a.Placeholder, state.Access)
	}
	return pipeline.Pipeline{Jobs: jobs, Warnings: p.warnings, FollowUp: true}, cmp.Or(p.fatal, p.tooLarge)
}

// replace expands a declaration whose dependencies have ended.
func (d *decl) replace(state *deferred, a *jobspec.Assignment) []pipeline.Job {
	context, err := workflow.NeedsContext(state.Needs, a.Needs, d.contexts)
	if err == nil {
		d.indirectContext, err = workflow.NeedsContext(state.Indirect, a.Needs, d.contexts)
	}
	if err != nil {
		return d.failed(jobspec.AllStates, d.position("needs", err.Error())).jobs
	}
	d.needs, d.ended, d.scope.Contexts = state.Needs, true, d.scope.Contexts.With("needs", context)
	if runsIf, _ := d.runsIf(); runsIf&a.State == 0 { // expand reports the error
		return d.skipped(d.falseCondition()).jobs
	}
	return d.expand(d).jobs
}

// checkAccess fails a job that asks for more than its placeholder did, and removes its access. Its secrets need no check,
// because they depend only on the text of the files.
func checkAccess(job *pipeline.Job, placeholder *jobspec.Spec, access []string) {
	var problem string
	spec := job.Workflow
	unlisted := func(allowed []string) func(string) bool {
		return func(name string) bool { return name != "" && !slices.Contains(allowed, name) }
	}
	switch {
	case slices.ContainsFunc(append([]string{job.Environment}, spec.Environments...), unlisted(placeholder.Environments)):
		problem = "the name of an environment cannot depend on the outputs of other jobs; " +
			`write a job for each environment, and select one with "if"`
	case slices.ContainsFunc(hostAccess(job), func(h *pipeline.HostAccess) bool { return unlisted(access)(h.String()) }):
		problem = "a container's access to the host cannot depend on the outputs of other jobs; write its options and volumes"
	default:
		return
	}
	fail(job, errors.New(spec.File+": job "+spec.Key+": "+problem))
	job.Environment, job.Host, job.Services, job.Deferred, spec.Environments = "", nil, nil, nil, nil
}
