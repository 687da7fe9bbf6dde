package workflow

import (
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// CheckCall checks a job of caller against the reusable workflow that it calls. It does not evaluate expressions.
// allowed is the job's Credentials.
func CheckCall(caller *Workflow, job *Job, called *Workflow, allowed *credential.Spec) pipeline.Errors {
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
	r.calledPermissions(at, allowed, called)
	return Sorted(r.errs)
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
