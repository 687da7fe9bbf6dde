package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// changedPaths returns the commit's changes, after those for which a job of the workflow has not passed yet.
//
// As on GitHub, adding a workflow does not start it. It may be the new name of other jobs, so it gets their changes.
func (p *planner) changedPaths(w *workflow.Workflow) (paths []string, known bool, err error) {
	if p.input.Changed == nil {
		return nil, false, nil
	}

	var own, others pipeline.Changes
	isRecorded := false
	for job, changes := range p.input.Work.Pending {
		switch name, _, isNested := strings.Cut(job, "/"); {
		case slices.Contains(p.input.files, job): // see hasFailure
		case changes.Postponed && !changes.Rerun:
			isRecorded = isRecorded || name == p.pipeline
		case isNested && name == p.pipeline:
			own = own.Union(changes)
			isRecorded = true
		case job != "" && !(isNested && slices.Contains(p.input.pipelines, name)):
			others = others.Union(changes)
		}
	}
	if own.All || own.Rerun {
		return nil, false, nil
	}

	changed, known, err := p.input.Changed()
	if p.hasFailure() && changesJobs(w, changed) {
		return nil, false, err
	}
	if !isRecorded && slices.Contains(changed, p.base.File) {
		own = others
	}
	return slices.Concat(own.Paths, p.input.Work.Pending[""].Paths, changed), known && !own.All, err
}

// matchPostponed is match for the changes of jobs that their conditions have skipped, and no longer skip.
func (p *planner) matchPostponed(w *workflow.Workflow, skipped event.Result) (event.Result, error) {
	p.repeated = p.repeatedJobs(w)
	p.excluded = maps.Clone(p.repeated)

	var due pipeline.Changes
	for _, j := range w.Jobs {
		if p.isDue(w, j.ID) {
			due = due.Union(p.pendingOf(w, j.ID))
		}
	}
	if !due.Postponed {
		return skipped, nil
	}

	match, err := event.Match(w, p.input.Work, func() ([]string, bool, error) { return due.Paths, !due.All, nil })
	match.Changes.Postponed = true
	match.Changes.Unrelated = true
	return match, err
}

// isDue reports whether a job of w is postponed, and can run now.
func (p *planner) isDue(w *workflow.Workflow, id string) bool {
	return p.pendingOf(w, id).Postponed && !p.staysPostponed(w, id)
}

// staysPostponed reports whether the push cannot run a postponed job, or the dependency that it awaits.
func (p *planner) staysPostponed(w *workflow.Workflow, id string) bool {
	awaited, isOwn := p.jobID(p.pendingOf(w, id).Awaits)
	return p.excludes(w, id) || isOwn && p.excludes(w, awaited)
}

// pendingOf returns the changes for which a job of w has not passed. A new job may have been renamed, so it gets the
// postponed changes of the jobs that w no longer has.
func (p *planner) pendingOf(w *workflow.Workflow, id string) (ofRemoved pipeline.Changes) {
	for name, changes := range p.input.Work.Pending {
		switch other, isOwn := p.jobID(name); {
		case !isOwn:
		case other == id:
			return p.input.Work.Pending[p.pipeline+"/"+id]
		case changes.Postponed && !slices.ContainsFunc(w.Jobs, func(j workflow.Job) bool { return j.ID == other }):
			ofRemoved = ofRemoved.Union(changes)
		}
	}
	return ofRemoved
}

// jobID returns the entry of "jobs" that a job comes from. isOwn is false if that is not in the planner's workflow.
func (p *planner) jobID(name string) (id string, isOwn bool) {
	id, isOwn = strings.CutPrefix(name, p.pipeline+"/")
	return id[:strings.IndexAny(id+" ", " /")], isOwn
}

// excludes reports whether the push cannot run a job, whatever the results of its dependencies.
func (p *planner) excludes(w *workflow.Workflow, id string) bool {
	i := slices.IndexFunc(w.Jobs, func(j workflow.Job) bool { return j.ID == id })
	if excluded, ok := p.excluded[id]; ok || i < 0 {
		return excluded
	}

	p.setBase(p.identify(baseOf(w, nil)))
	d := p.declare(level{}, w, &w.Jobs[i])
	condition, err := expr.ParseCondition(d.job.If, nil)
	if err != nil {
		return false
	}

	runsIf, _ := d.runsIf()
	isFalse := runsIf == 0 || d.scope.RulesOut(condition, func(r expr.Reference) bool { return r[0] != "needs" })
	lacksNeed := slices.ContainsFunc(d.job.Needs, func(need string) bool {
		return (runsIf == jobspec.Succeeded || condition.Requires(need)) && p.excludes(w, need)
	})
	excluded := isFalse || lacksNeed

	if p.excluded == nil {
		p.excluded = make(map[string]bool)
	}
	p.excluded[id] = excluded
	return excluded
}

// changesOf returns the changes of a job of w, whose path filter has matched.
func (p *planner) changesOf(w *workflow.Workflow, job *pipeline.Job, matched pipeline.Changes) pipeline.Changes {
	hasFilter := matched.All || len(matched.Paths) > 0
	id := strings.TrimPrefix(job.Name, p.pipeline+"/")
	declared, _ := p.jobID(job.Name)
	if p.repeated[declared] && !matched.Postponed || p.deployed[job.Name] { // see settledJobs
		return pipeline.Changes{Unrelated: true}
	}

	isPostponed := hasFilter && p.excludes(w, id)
	if p.repeated[declared] || isPostponed && matched.Postponed {
		return p.pendingOf(w, declared) // otherwise two jobs with opposite conditions would start each other for ever
	}

	pending := p.input.Work.Pending[job.Name]
	matched.Carried = matched.Carried && !pending.Rerun && !pending.Postponed
	matched.Postponed = isPostponed
	return matched
}

// namePostponedSteps lists the steps of a job that its condition has skipped for a change, unless a name has an expression.
// They show whether it is the new name of a job that has failed.
func (p *planner) namePostponedSteps(w *workflow.Workflow, job *pipeline.Job) {
	declared := w.Job(strings.TrimPrefix(job.Name, p.pipeline+"/"))
	if !job.Changes.Postponed || job.Skip == "" || declared == nil || len(declared.Steps) == 0 {
		return
	}

	hasExpression := func(s workflow.Step) bool { return expr.HasExpression(expr.Str(cmp.Or(s.Name, s.Run))) }
	if !slices.ContainsFunc(declared.Steps, hasExpression) {
		d := p.declare(level{}, w, declared)
		job.Steps = (&instance{decl: d, scope: d.scope}).stepNames()
	}
}
