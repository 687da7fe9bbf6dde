package jobspec

import (
	"path"
	"strconv"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// Facts holds the values that the expressions of narwhal.yml can read when a build is planned.
type Facts struct {
	// Unsupported is true if some node cannot run actions and expressions. The other fields are then empty.
	Unsupported bool
	// Contexts is an object with the contexts github and vars.
	Contexts expr.Value
	// IsSet reports whether a job with the given environment, which may be empty, would get a secret. It is nil
	// if the build gets no secrets.
	IsSet func(environment, secret string) bool
	// State and Needs are those of the Assignment, for a follow-up plan. Result.Key is a job's declared name.
	State States
	Needs []Result
}

// Describe returns contexts with the members of github that describe the job, its file and its run.
// github.job is null if Key is empty.
func (s *Spec) Describe(contexts expr.Value) expr.Value {
	github := contexts.Get("github")
	github = github.Merge(expr.Strings(map[string]string{
		"workflow": s.Workflow, "workflow_sha": github.Get("sha").String(),
		"workflow_ref": github.Get("repository").String() + "/" + s.File + "@" + github.Get("ref").String(),
	}))
	if s.RunID != 0 {
		github = github.Merge(expr.Strings(map[string]string{
			"run_id": strconv.FormatUint(uint64(s.RunID), 10), "run_number": strconv.FormatUint(s.RunNumber, 10),
		}))
	}
	if s.Key != "" {
		github = github.With("job", expr.Str(path.Base(s.Key)))
	}
	if len(s.EventInputs) > 0 {
		github = github.With("event", github.Get("event").With("inputs", expr.Strings(s.EventInputs)))
	}
	if s.Action != "" {
		github = github.With("event", github.Get("event").With("action", expr.Str(s.Action)))
	}
	if s.Label != "" {
		label := github.Get("event", "label").With("name", expr.Str(s.Label))
		github = github.With("event", github.Get("event").With("label", label))
	}
	for _, name := range []string{"github", "gitea", "forge", "forgejo"} {
		contexts = contexts.With(name, github)
	}
	return contexts
}
