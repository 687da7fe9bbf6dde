package steps

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

func text(key, value string) expr.Field { return expr.Field{Key: key, Value: expr.Str(value)} }

// withGitHub returns contexts with further members of the github context, also under its other names.
func withGitHub(contexts, members expr.Value) expr.Value {
	github := contexts.Get("github").Merge(members)
	return contexts.Merge(expr.Map(
		expr.Field{Key: "github", Value: github}, expr.Field{Key: "gitea", Value: github},
		expr.Field{Key: "forge", Value: github}, expr.Field{Key: "forgejo", Value: github},
	))
}

// scope returns what the expressions in a list can read now.
func (r *runner) scope(l *list) expr.Scope {
	status := r.jobStatus()
	fields := []expr.Field{
		{Key: "env", Value: r.env.Merge(l.env)},
		{Key: "steps", Value: l.results},
		{Key: "job", Value: r.contexts.Get("job").With("status", expr.Str(status))},
	}
	if l.owner != nil {
		fields = append(fields, expr.Field{Key: "inputs", Value: l.inputs})
	}
	contexts := r.contexts.Merge(expr.Map(fields...))
	if l.owner != nil {
		contexts = withGitHub(contexts, l.github.With("action_status", expr.Str(l.status())))
	}
	return expr.Scope{Contexts: contexts, HashFiles: r.hashFiles, Status: expr.Status{
		Success: status == statusSuccess, Failure: status == statusFailure, Cancelled: status == statusCancelled,
	}}
}

// stepScope returns the scope of a step before its own variables are added. In the main steps of a composite action,
// success() and failure() describe that action, and not the job.
func (r *runner) stepScope(s *step, at stage) expr.Scope {
	scope := r.scope(s.list)
	if s.list.owner == nil {
		scope.Contexts = withGitHub(scope.Contexts, expr.Map(text("action", s.id)))
	} else if at == mainStage {
		status := s.list.status()
		scope.Status.Success, scope.Status.Failure = status == statusSuccess, status == statusFailure
	}

	if r.endedEarly != "" && at == mainStage && !s.list.startedAfterEnd {
		return afterEarlyEnd(scope)
	}
	return scope
}

// canceledScope returns a function for the scope that a running step has after the job is canceled. The function does
// not read the runner's state.
func canceledScope(c *call) func() expr.Scope {
	scope, nested := c.scope, c.list.owner != nil
	return func() expr.Scope {
		scope.Status = expr.Status{Cancelled: true}
		scope.Contexts = scope.Contexts.With("job", scope.Contexts.Get("job").With("status", expr.Str(statusCancelled)))
		if nested {
			scope.Contexts = withGitHub(scope.Contexts, expr.Map(text("action_status", statusCancelled)))
		}
		return scope
	}
}

// processFacts returns the members of the github context that a step gets once its condition holds: the paths of its
// files, and its action's repository. A script in a composite action keeps the repository of that action.
func (r *runner) processFacts(c *call) expr.Value {
	var fields []expr.Field
	files := r.Host.Files()
	for _, key := range [...]string{"env", "output", "path", "state", "step_summary"} {
		fields = append(fields, text(key, files["GITHUB_"+strings.ToUpper(key)]))
	}
	if c.Uses != "" && !c.source.Self {
		fields = append(fields, text("action_repository", c.source.Repo), text("action_ref", c.source.Ref))
	}
	return expr.Map(fields...)
}

// expandStrings evaluates a mapping such as "env" or "with". The result is an object of strings, in which the case of a
// key matters. It is empty after an error.
func expandStrings(scope expr.Scope, mapping expr.Value, key string) (expr.Value, error) {
	v, err := scope.Expand(mapping)
	if err == nil && v.Kind() != expr.Object && v.String() != "" {
		err = fmt.Errorf("the value is %s; it must be a mapping", v.Kind())
	}
	if err != nil {
		return expr.ExactMap(), inKey(key, err)
	}
	fields := make([]expr.Field, 0, v.Len())
	for name, value := range v.Fields() {
		if kind := value.Kind(); kind == expr.Array || kind == expr.Object {
			return expr.ExactMap(), fmt.Errorf("%s.%s: the value is %s, but text is required; use toJSON() or join()",
				key, name, kind)
		}
		fields = append(fields, text(name, value.String()))
	}
	return expr.ExactMap(fields...), nil
}
