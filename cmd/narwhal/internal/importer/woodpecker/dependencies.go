package woodpecker

// This file converts the depends_on of workflows.
//
// Woodpecker removes a workflow from a build that lacks a required dependency, and ignores a missing optional one. A
// workflow runs on success if all its direct dependencies passed, and on failure if none did. Drone replaces a missing
// dependency with that dependency's own, and looks at the failures of the whole build.

import (
	"slices"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

func (c *converter) linkWorkflows() {
	for _, w := range c.workflows {
		w.requireDependencies()
	}
	for _, w := range c.workflows {
		w.linkDependencies()
	}
	for _, w := range c.workflows {
		problems := len(w.Problems)
		w.convertFailureCondition()
		if !w.modernDrone {
			w.checkOptionalDependencies()
		}
		if len(w.Problems) > problems { // the conditions may be wrong, so the job must fail in every build
			w.job.When, w.job.If = nil, ""
		}
		w.needAncestors()
	}
}

// named returns the workflows that an entry of depends_on refers to, and the builds that have one of them.
func (c *converter) named(d dependency) (all []*workflow, builds condition.Set) {
	for _, other := range c.workflows {
		if other.name == d.name {
			other.requireDependencies()
			all, builds = append(all, other), builds.Or(other.graph.Builds())
		}
	}
	return all, builds
}

// requireDependencies limits a workflow of Woodpecker to the builds that have its required dependencies.
func (w *workflow) requireDependencies() {
	if w.modernDrone || w.limited {
		return
	}
	w.limited = true
	for _, d := range w.dependsOn {
		all, builds := w.named(d)
		if d.optional || all == nil || w.graph.Builds().Within(builds) {
			continue
		}
		o := outcomes{w.graph.Success, w.graph.Failure}.and(builds)
		if len(w.Problems) == 0 && (len(all) > 1 || !w.graph.Failure.IsEmpty()) { // otherwise "needs" skips the job
			w.job.When, w.job.If = w.conditions(d.at, o)
		}
		w.graph.Success, w.graph.Failure = o.success, o.failure
	}
}

func (w *workflow) linkDependencies() {
	todo := slices.Clone(w.dependsOn)
	for i := 0; i < len(todo); i++ {
		d := todo[i]
		all, _ := w.named(d)
		if all == nil && !d.optional {
			w.Problem(d.at, "the dependency "+draft.Quote(d.name)+" is not among the imported workflows",
				`import all files together: run "narwhal import" without a file in the root of the repository`)
		}
		for _, other := range all {
			if slices.Contains(w.graph.Needs, &other.graph) {
				continue
			}
			optional := (d.optional || len(all) > 1) && !w.graph.Builds().Within(other.graph.Builds())
			if w.modernDrone {
				optional = !w.graph.Success.Within(other.graph.Success)
			}
			w.graph.Needs = append(w.graph.Needs, &other.graph)
			w.job.Needs = append(w.job.Needs, draft.Need{Job: other.job.Name, Optional: optional})
			if w.modernDrone && (optional || !other.graph.Failure.IsEmpty()) {
				todo = append(todo, other.dependsOn...)
			}
		}
	}
}

// convertFailureCondition adds an "if" to a workflow that runs only on failure, unless "when" means the same.
func (w *workflow) convertFailureCondition() {
	builds := w.graph.OnlyFailure()
	if builds.IsEmpty() {
		return
	}
	var preceded condition.Set
	for _, need := range w.graph.Needs {
		preceded = preceded.Or(need.Builds())
	}
	hasMatrix := func(other *workflow) bool {
		return other.matrix != nil && slices.Contains(w.graph.Needs, &other.graph)
	}
	runsOnFailure := func(other *condition.Job) bool { return !builds.And(other.Failure).IsEmpty() }
	needsFailure := func(other *condition.Job) bool { return !builds.And(other.OnlyFailure()).IsEmpty() }
	switch {
	case !builds.Within(preceded):
		w.Problem(w.doc.Pos, string(w.system)+" ignores the status condition in a build that has no dependency "+
			"of this workflow", "add depends_on or remove the status, and import again")
	case w.modernDrone:
	case len(w.graph.Needs) == 1 && !slices.ContainsFunc(w.workflows, hasMatrix) &&
		!slices.ContainsFunc(w.graph.Ancestors(), runsOnFailure):
	case slices.ContainsFunc(w.workflows, hasMatrix) || !w.graph.Success.IsEmpty() ||
		slices.ContainsFunc(w.graph.Ancestors(), needsFailure):
		w.Problem(w.dependsOn[0].at, "Woodpecker runs this workflow if none of its dependencies passed, "+
			"but narwhal runs it if any direct or indirect dependency failed", draft.TestTheResult)
	case len(w.Problems) == 0:
		w.job.When, w.job.If = w.conditions(w.doc.Pos, outcomes{builds, builds})
		for _, need := range w.job.Needs {
			w.job.If = draft.And(w.job.If, draft.ResultOf(need.Job)+" != 'success'")
		}
	}
}

// checkOptionalDependencies reports the optional needs that have another effect in narwhal.
func (w *workflow) checkOptionalDependencies() {
	for i, need := range w.graph.Needs {
		if !w.job.Needs[i].Optional {
			continue
		}
		at := w.dependsOn[slices.IndexFunc(w.dependsOn, func(d dependency) bool { return d.name == need.Name })].at
		name := draft.Quote(need.Name)
		if other := w.graph.Inherited(need); other != nil {
			w.Problem(at, "if a build lacks "+name+", Woodpecker runs this workflow without waiting for "+
				draft.Quote(other.Name)+", but narwhal requires that job to pass",
				"add "+draft.Quote(other.Name)+` to depends_on, with "optional: true", and import again`)
		}
		if slices.ContainsFunc(append(need.Ancestors(), need), func(other *condition.Job) bool {
			return !w.graph.OnlySuccess().And(other.OnlyFailure()).IsEmpty()
		}) {
			w.Problem(at, "Woodpecker runs this workflow if a build lacks "+name+", but not if it is skipped because "+
				"nothing failed; narwhal does not distinguish the two", "use two workflows with different conditions")
		}
	}
}
