package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/pipeline"
)

const (
	// maxExpansions and maxBytes limit the work for one workflow, however its matrices and calls multiply.
	maxExpansions = 5000
	maxBytes      = 2 * pipeline.MaxEncoded

	maxFailure     = 2 << 10 // bytes
	maxTitle       = 100     // characters of a name with the values of a matrix, as at GitHub
	maxLine        = 400     // bytes of other text that is shown
	defaultTimeout = 360 * time.Minute
	defaultCPU     = 1000
	defaultMemory  = 4 << 30
)

// planner plans one workflow that the build starts, with those that it calls.
type planner struct {
	input    *Input
	pipeline string       // the first part of the jobs' names
	base     jobspec.Spec // the fields that all jobs share
	contexts expr.Value   // github and vars
	attempt  int          // of the run, if it may differ from that of the plan job
	rules    runson.Rules
	files    map[source]*workflow.Workflow

	// trial is set while the needs context or the event is unknown. All conditions then hold, and there are no
	// placeholders. trialSteps collects the steps of the jobs.
	trial      bool
	trialSteps []Steps
	linting    bool // the trial is that of Check

	expansions, bytes int
	tooLarge          error           // fails the workflow
	fatal             error           // fails the plan
	mistakes          pipeline.Errors // those that every build would have
	warnings          pipeline.Errors

	excluded map[string]bool // the results of excludes
	repeated map[string]bool // the result of repeatedJobs or settledJobs, if earlier changes have started the workflow
	deployed map[string]bool // the result of settledCombinations, in the same case
}

func newPlanner(in *Input, name, file string) *planner {
	p := &planner{input: in, pipeline: name, base: jobspec.Spec{File: file}, files: make(map[source]*workflow.Workflow)}
	var err error
	if p.rules, err = runson.Parse(in.Work.Workflow.Runners.Labels...); err != nil {
		p.fatal = fmt.Errorf("setting runs-on: %w", err)
	}
	return p
}

func (p *planner) setBase(base jobspec.Spec) {
	p.base = base

	work := *p.input.Work
	work.Workflow = new(*work.Workflow)
	work.Workflow.Run.Attempt = cmp.Or(p.attempt, work.Workflow.Run.Attempt)
	p.contexts = event.WithWorkflow(event.Contexts(&work, p.input.Build, ""), &base)
}

// spend accounts for a job or a call. It reports whether planning may continue.
func (p *planner) spend(bytes int) bool {
	p.expansions++
	p.bytes += bytes
	if p.expansions > maxExpansions || p.bytes > maxBytes {
		p.tooLarge = fmt.Errorf("%s: the workflow expands to more than %d jobs and calls, or %d MiB; make its matrices "+
			"smaller", p.base.File, maxExpansions, maxBytes>>20)
	}
	return p.tooLarge == nil && p.fatal == nil
}

// level is a workflow at its place in a run: the one that the event started, or one that a job calls. A placeholder
// stores its level, so do not rename the JSON fields.
type level struct {
	// Repo is the "uses" that leads to the repository of Path. It is empty for the build's own.
	Repo string `json:"repo,omitempty"`
	Path string `json:"path"`
	// Name, Key and Title are the prefixes for the workflow's jobs.
	Name    string                   `json:"name"`
	Key     string                   `json:"key,omitempty"`
	Title   string                   `json:"title,omitempty"`
	Inputs  expr.Value               `json:"inputs,omitzero"`
	Calls   []jobspec.Call           `json:"calls,omitempty"`
	Groups  []jobspec.Group          `json:"groups,omitempty"`
	Secrets []workflow.SecretMapping `json:"secrets,omitempty"`
	// Credentials are those of the calling job.
	Credentials *credential.Spec `json:"credentials,omitempty"`
	// DynamicInputs names the inputs that can differ between pushes to the ref.
	DynamicInputs []string `json:"dynamic_inputs,omitempty"`

	guessedInputs bool // see decl.isGuess
}

func (p *planner) contextsOf(lv level) expr.Value {
	return p.contexts.With("inputs", expr.Map().Merge(lv.Inputs))
}

// expandWorkflow returns the jobs of a workflow in file order, and its jobs context. Those without dependencies of
// their own depend on after. holder holds the workflow's concurrency group.
func (p *planner) expandWorkflow(
	lv level, w *workflow.Workflow, holder string, after []string,
) (jobs []pipeline.Job, needs []workflow.Need, err error) {
	groups, err := withGroup(lv.Groups, expr.Scope{Contexts: p.contextsOf(lv)}, w.Concurrency, holder)
	if err != nil && !p.trial {
		return nil, nil, fmt.Errorf("%s: concurrency: %w", w.Path, err)
	}
	lv.Groups = groups
	if !p.trial {
		_, warnings := w.Unsupported()
		for _, warning := range warnings {
			p.warnings = appendNew(p.warnings, warning)
		}
	}
	parts := make(map[string]part, len(w.Jobs))
	for i := range w.Jobs {
		done := p.expandOnce(lv, w, &w.Jobs[i], after, parts)
		jobs, needs = append(jobs, done.jobs...), append(needs, done.need)
	}
	return jobs, needs, nil
}

// part is the result of an entry of "jobs".
type part struct {
	jobs []pipeline.Job
	need workflow.Need

	followsDisabled bool // see expr.Job
}

// expandOnce expands a job after its dependencies. The reader has rejected cycles and unknown dependencies.
func (p *planner) expandOnce(
	lv level, w *workflow.Workflow, job *workflow.Job, after []string, parts map[string]part,
) part {
	if done, ok := parts[job.ID]; ok {
		return done
	}
	d := p.declare(lv, w, job)
	for _, id := range job.Needs {
		needed := p.expandOnce(lv, w, w.Job(id), after, parts)
		if slices.ContainsFunc(d.needs, func(n workflow.Need) bool { return n.ID == needed.need.ID }) {
			continue
		}
		d.needs = append(d.needs, needed.need)
		for i := range needed.jobs {
			d.after = append(d.after, needed.jobs[i].Name)
		}
	}
	if len(job.Needs) == 0 {
		d.after = after
	}
	d.indirect = d.indirectNeeds(parts)
	own := p.expand(d)
	d.markDisabled(&own, parts)
	parts[job.ID] = own
	if p.previews() {
		d.addNotes(parts[job.ID].jobs)
	}
	if p.linting {
		d.lintNeeds(parts)
	}
	return parts[job.ID]
}

// newJob returns a job with the defaults of all workflow jobs, and one step that stands for the whole job.
func (p *planner) newJob(lv level, id, title string) pipeline.Job {
	spec := p.base
	spec.Key, spec.Title, spec.Calls, spec.Groups = lv.Key+id, lv.Title+title, lv.Calls, lv.Groups
	spec.RunsRegardless = p.rules.ForJob(p.ruleName(lv, id)) == runson.Run
	machine, _ := p.rules.Resolve(nil, false)
	return pipeline.Job{
		Name: lv.Name + id, Pipeline: p.pipeline, Workflow: &spec, Steps: []pipeline.Step{{Name: title}},
		Image: machine.Image, Timeout: defaultTimeout, OnNodeLoss: pipeline.NodeLossRerun,
		Resources: pipeline.Resources{CPU: cmp.Or(p.input.Work.DefaultCPU, defaultCPU), Memory: defaultMemory},
		Clone:     pipeline.Clone{Depth: 1, Merge: p.input.Work.Merge.SHA != "" && event.Merges(p.input.Work.Commit)},
	}
}

// fail records the first reason why a job cannot run. err may be nil.
func fail(job *pipeline.Job, err error) {
	if err == nil || job.Workflow.Failure != "" {
		return
	}
	job.Workflow.Failure = display.Truncate(err.Error(), maxFailure)
}

// appendNew appends an error unless the list has it already, or is full.
func appendNew(list pipeline.Errors, e pipeline.Error) pipeline.Errors {
	const limit = 50
	if len(list) >= limit || slices.Contains(list, e) {
		return list
	}
	return append(list, e)
}
