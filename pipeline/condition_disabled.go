package pipeline

// This file decides Job.Disabled. A branch keeps the failure of any other job that a push skips.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// ifDisables reports whether a job's "if" disables it. scope has the values of the condition.
func (r *reader) ifDisables(c ifCondition, scope expr.Scope, decl *jobDecl) bool {
	job := expr.Job{Needs: make(map[string]bool), IsFixed: r.isFixed}
	for _, name := range decl.neededNames() {
		job.Needs[name] = false // the state machine follows the dependencies
	}
	return scope.Disables(c.text, job)
}

// isFixed reports whether a reference of a job's "if" is known, and is the same for all pushes to the ref.
func (r *reader) isFixed(ref expr.Reference) bool {
	switch ref[0] {
	case "env":
		return len(ref) == 2 && r.isFixedVariable(ref[1])
	case "inputs":
		return true
	case "matrix":
		return !r.scope.outputs.hasDynamicMatrix()
	}
	return ref.IsFixed() && r.isPlanned(ref)
}

// allowsPush reports whether an alternative of a "when" can match a push to the ref.
func (r *reader) allowsPush(c condition, f Facts) bool {
	neverMatches := func(e envCondition) bool { return !matchText(e.globs, e.value) && r.isFixedVariable(e.name) }
	return c.refMismatch(f) == "" && c.mismatch(f) == "" && !slices.ContainsFunc(c.env, neverMatches)
}

// isFixedVariable reports whether ${name} is the same for all pushes to the ref.
func (r *reader) isFixedVariable(name string) bool {
	seen := make(map[*variable]bool)

	var isFixed func(name string, env *layer, self *variable) bool
	isFixed = func(name string, env *layer, self *variable) bool {
		v, definedIn := env.find(name, self)
		switch {
		case v == nil:
			return !r.dependsOnPush(name)
		case seen[v]:
			return true
		}
		seen[v] = true

		all, _ := splitRefs(v.text) // an error is reported with the variable
		for _, seg := range all {
			if seg.ref && !isFixed(seg.text, definedIn, v) {
				return false
			}
		}
		return true
	}
	return isFixed(name, r.scope.env, nil)
}

// dependsOnPush reports whether ${name}, which no "env" defines, can differ between pushes to the ref.
func (r *reader) dependsOnPush(name string) bool {
	switch name {
	case "NARWHAL_COMMIT", "NARWHAL_BUILD":
		return true
	case "NARWHAL_DEFAULT_BRANCH":
		return false
	}

	isOfDynamicMatrix := strings.HasPrefix(name, "matrix.") && r.scope.outputs.hasDynamicMatrix()
	return isOfDynamicMatrix || strings.HasPrefix(name, needsPrefix) || isCommitVariable(name)
}
