package workflow

import (
	"slices"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// permissionScopes lists the keys of "permissions".
var permissionScopes = append(slices.Clone(credential.Scopes), credential.IDTokenScope)

// Credentials returns what a job of the workflow may ask for, or nil if that is only the default. caller is the result
// for the job that calls the workflow, and called is true if there is one. A job never has more than its caller.
func (w *Workflow) Credentials(job *Job, called bool, caller *credential.Spec) *credential.Spec {
	var limit credential.Spec
	if caller != nil {
		limit = *caller
	}
	spec := limit
	for _, own := range []expr.Value{w.Permissions, job.Permissions} {
		if !own.IsNull() {
			spec.Permissions, spec.AnyAudience = splitPermissions(own)
		}
	}
	for _, n := range []*node{w.source, job.source} {
		if enabled := n.get("enable-openid-connect"); enabled != nil {
			spec.AnyAudience = enabled.value().Truthy()
		}
	}
	if called {
		spec.AnyAudience = spec.AnyAudience && limit.AnyAudience
	}
	if called && limit.Permissions != nil {
		spec.Permissions = spec.Permissions.Limit(limit.Permissions)
	}
	if spec.Permissions == nil && !spec.AnyAudience {
		return nil
	}
	return &spec
}

// splitPermissions is credential.Split for the value of "permissions".
func splitPermissions(v expr.Value) (p credential.Permissions, anyAudience bool) {
	levels := make(map[string]credential.Level)
	if v.Kind() == expr.String {
		levels[credential.AnyScope] = credential.ParseLevel(v.String())
	}
	for _, scope := range permissionScopes {
		if level, ok := v.Lookup(scope); ok {
			levels[scope] = credential.ParseLevel(level.String())
		}
	}
	return credential.Split(levels)
}

// calledPermissions reports a called workflow that asks for more than the calling job has. Without "permissions", that
// depends on the token, and is not checked.
func (r *report) calledPermissions(at Pos, allowed *credential.Spec, called *Workflow) {
	if allowed.ForgePermissions() == nil {
		return
	}
	requests := []expr.Value{called.Permissions}
	for _, job := range called.Jobs {
		requests = append(requests, job.Permissions)
	}
	for _, request := range requests {
		var asked credential.Spec
		asked.Permissions, asked.AnyAudience = splitPermissions(request)
		if excess := asked.Excess(allowed); excess != "" {
			r.errorf(at, `uses: %s asks for %s, which this job lacks; add it to "permissions"`, called.Path, excess)
			return
		}
	}
}
