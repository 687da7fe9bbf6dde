package workflow

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// CheckCall checks a job of caller against the reusable workflow that it calls. It does not evaluate expressions.
func CheckCall(caller *Workflow, job *Job, called *Workflow) pipeline.Errors {
	r := &report{path: caller.Path}
	at, event := job.KeyPos["uses"], called.Event("workflow_call")
	if event == nil {
		r.errorf(at, `uses: %s cannot be called; add workflow_call to its "on"`, called.Path)
		return r.errs
	}
	r.arguments(at, "input", job.source.get("with"), event.Inputs, called.Path)
	if !job.InheritSecrets {
		r.arguments(at, "secret", job.source.get("secrets"), event.Secrets, called.Path)
	}
	r.calledPermissions(at, caller.permissionsOf(job), called)
	return Sorted(r.errs)
}

// CalledBy returns the workflow as a job calls it. Unless it has permissions of its own, it has those of the job.
func (w *Workflow) CalledBy(caller *Workflow, job *Job) *Workflow {
	called := *w
	if called.Permissions.IsNull() {
		called.Permissions = caller.permissionsOf(job)
	}
	return &called
}

func (w *Workflow) permissionsOf(job *Job) expr.Value {
	if job.Permissions.IsNull() {
		return w.Permissions
	}
	return job.Permissions
}

// arguments compares the inputs or the secrets of a call with their declarations.
func (r *report) arguments(at Pos, kind string, given *node, declared []Input, file string) {
	var known []string
	types := map[string]string{} // by name in lower case
	for _, in := range declared {
		known, types[strings.ToLower(in.Name)] = append(known, in.Name), in.Type
		if _, ok := given.value().Lookup(in.Name); in.Required && !ok {
			r.errorf(at, "uses: %s requires the %s %.60q; pass it", file, kind, in.Name)
		}
	}
	for _, n := range given.fields() {
		want, ok := types[strings.ToLower(n.key)]
		switch {
		case len(r.errs) > maxReported:
		case !ok:
			if similar := pipeline.Suggest(n.key, known[:min(len(known), maxSuggested)]); similar != "" {
				r.errorf(n.keyPos, "%s has no %s %.60q: did you mean %q?", file, kind, n.key, similar)
			} else {
				r.errorf(n.keyPos, "%s has no %s %.60q; declare it under workflow_call, or remove it", file, kind, n.key)
			}
		case !n.isLiteral():
		case want == "boolean" && n.data.Kind() != expr.Bool, want == "number" && n.data.Kind() != expr.Number:
			r.errorf(n.pos, "%.60s: %s expects a %s, not %s; write it without quotes", n.key, file, want, n.data.Kind())
		}
	}
}

// calledPermissions reports a called workflow that asks for more than the calling job has. Without "permissions", that
// depends on the token, and is not checked.
func (r *report) calledPermissions(at Pos, allowed expr.Value, called *Workflow) {
	if allowed.IsNull() {
		return
	}
	requests := []expr.Value{called.Permissions}
	for _, job := range called.Jobs {
		requests = append(requests, job.Permissions)
	}
	for _, scope := range permissionScopes {
		exceeds := func(request expr.Value) bool { return access(request, scope) > access(allowed, scope) }
		if slices.ContainsFunc(requests, exceeds) {
			r.errorf(at, `uses: %s asks for more access to %s than this job has; raise it in "permissions"`, called.Path, scope)
			return
		}
	}
}

// access returns 0 for no access to a scope, 1 for reading and 2 for writing.
func access(permissions expr.Value, scope string) int {
	level := permissions.Get(scope).String()
	if permissions.Kind() == expr.String {
		level = strings.TrimSuffix(permissions.String(), "-all")
	}
	return max(slices.Index([]string{"none", "read", "write"}, level), 0)
}
