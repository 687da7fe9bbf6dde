package plan

// This file marks the jobs that no push can run, and the matrices that differ between pushes. A branch keeps the failure of
// any other job that a push skips.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// markDisabled sets pipeline.Job.Disabled in the jobs of own, the declaration's part. parts has those of its dependencies.
func (d *decl) markDisabled(own *part, parts map[string]part) {
	job := expr.Job{Needs: make(map[string]bool), IsFixed: d.isFixed}
	for _, id := range d.job.Needs {
		job.Needs[id] = parts[id].isDisabled()
		job.FollowsDisabled = job.FollowsDisabled || job.Needs[id] || parts[id].followsDisabled
	}
	for _, need := range d.indirect {
		job.Needs[need.ID] = parts[need.ID].isDisabled()
	}

	own.followsDisabled = job.FollowsDisabled
	if d.scope.Disables(d.job.If, job) {
		for i := range own.jobs {
			own.jobs[i].Disabled = true
		}
	}
}

func (p part) isDisabled() bool {
	return !slices.ContainsFunc(p.jobs, func(j pipeline.Job) bool { return !j.Disabled })
}

// isFixed reports whether a reference has the same value in all pushes to the ref.
func (d *decl) isFixed(r expr.Reference) bool {
	if r[0] == "inputs" {
		return !slices.ContainsFunc(d.level.DynamicInputs, func(name string) bool {
			return len(r) == 1 || strings.EqualFold(r[1], name)
		})
	}
	return slices.Concat(expr.Reference{contextOf(r)}, r[1:]).IsFixed()
}

// dependsOnPush reports whether one of the job's values can differ between pushes to the ref.
func (d *decl) dependsOnPush(v expr.Value) bool {
	refs := expr.ReferencesIn(v)
	if refs.Reads("matrix") || refs.Reads("strategy") {
		refs = append(refs, expr.ReferencesIn(d.job.Strategy)...)
	}
	return slices.ContainsFunc(refs, func(r expr.Reference) bool {
		return r[0] != "matrix" && r[0] != "strategy" && !d.isFixed(r)
	})
}

// hasDynamicMatrix reports whether the job's combinations can differ between pushes to the ref.
func (d *decl) hasDynamicMatrix() bool {
	if d.job.Strategy.Kind() == expr.Object {
		return d.dependsOnPush(d.job.Strategy.Get("matrix"))
	}
	return d.dependsOnPush(d.job.Strategy)
}

// dynamicInputs returns level.DynamicInputs for the workflow that the job calls.
func (d *decl) dynamicInputs(declared []workflow.Input) (names []string) {
	for _, input := range declared {
		template, given := d.job.With.Lookup(input.Name)
		if !given {
			template = input.Default
		}
		if d.dependsOnPush(template) {
			names = append(names, input.Name)
		}
	}
	return names
}
