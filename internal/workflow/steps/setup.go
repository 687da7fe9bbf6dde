package steps

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/commands"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/joblog/mask"
)

const (
	tokenSecret = "GITHUB_TOKEN"
	debugSecret = "ACTIONS_STEP_DEBUG" // a secret or a variable
)

// NewMask returns the mask for a job with the given secrets. It is never nil, because steps can add to it.
func NewMask(secrets map[string]string) *mask.Set {
	var values []string
	for name, value := range secrets {
		if name != debugSecret || !strings.EqualFold(value, "true") { // that would hide each "true" in the log
			values = append(values, value)
		}
	}
	set := new(mask.Set)
	set.Add(values...)
	return set
}

// setUp evaluates the contexts, variables and defaults of the job.
func (r *runner) setUp() (err error) {
	if err := r.setUpContexts(); err != nil {
		return err
	}
	if r.root, err = r.newList(nil, r.job.Program.File, r.job.Program.Steps); err != nil {
		return err
	}
	return r.evaluateJobValues()
}

// setUpContexts sets the contexts and the variables that do not depend on the job's file.
func (r *runner) setUpContexts() error {
	debug := strings.EqualFold(cmp.Or(r.Secrets[debugSecret], r.job.Contexts.Get("vars", debugSecret).String()), "true")
	r.commands = &commands.Job{Workspace: r.Workspace, AddMask: r.AddMask, Debug: debug}
	r.contexts = withGitHub(r.job.Contexts, expr.Map(
		text("workspace", r.Workspace), text("event_path", r.eventPath()), text("token", r.Secrets[tokenSecret]),
		text("action", ""), text("action_repository", ""), text("action_ref", ""),
	)).Merge(expr.Map(
		expr.Field{Key: "runner", Value: r.runnerContext(debug)}, expr.Field{Key: "job", Value: r.jobContext()},
	))
	secrets, err := r.secretsContext()
	if err != nil {
		return err
	}
	r.contexts = r.contexts.With("secrets", secrets)
	if r.Secrets[tokenSecret] == "" && r.namesToken() {
		r.Host.Logf("warning: github.token is empty, because the job has no secret %s; store a token under that name, "+
			"unless the build is a fork's or a bot's, or the job's permissions are empty", tokenSecret)
	}
	r.setBaseEnv()
	r.usedContainers = new(sync.Map)
	return nil
}

// evaluateJobValues evaluates the workflow's and the job's env, and then their defaults.
func (r *runner) evaluateJobValues() error {
	r.env = expr.ExactMap()
	for _, mapping := range r.job.Program.Env {
		env, err := expandStrings(r.scope(r.root), mapping, "env")
		if err != nil {
			return err
		}
		r.env = r.env.Merge(env)
	}
	for _, defaults := range r.job.Program.Defaults {
		values, err := expandStrings(r.scope(r.root), defaults.Get("run"), "defaults.run")
		if err != nil {
			return err
		}
		for key, value := range values.Fields() {
			if value.Truthy() {
				r.defaults = r.defaults.With(key, value)
			}
		}
	}
	return nil
}

func (r *runner) runnerContext(debug bool) expr.Value {
	arch := map[string]string{"amd64": "X64", "386": "X86"}[runtime.GOARCH]
	fields := []expr.Field{
		text("os", "Linux"), text("arch", cmp.Or(arch, strings.ToUpper(runtime.GOARCH))),
		text("name", r.job.RunnerName), text("environment", "self-hosted"), text("tool_cache", r.job.ToolCache),
		text("temp", r.job.Temp), text("workspace", filepath.Dir(r.Workspace)),
	}
	if debug {
		fields = append(fields, text("debug", "1"))
	}
	return expr.Map(fields...)
}

func (r *runner) jobContext() expr.Value {
	job := expr.Map(text("status", statusSuccess)).Merge(r.job.Contexts.Get("job"))
	if !r.Hooks.Container.IsNull() {
		job = job.With("container", r.Hooks.Container)
	}
	if !r.Hooks.Services.IsNull() {
		job = job.With("services", r.Hooks.Services)
	}
	return job
}

// secretsContext returns the job's secrets, as the calls of reusable workflows have passed them on.
func (r *runner) secretsContext() (expr.Value, error) {
	readable := maps.Clone(r.Secrets)
	delete(readable, credential.RegistryPassword)
	delete(readable, credential.PackagesToken)

	token := expr.Map(text(tokenSecret, r.Secrets[tokenSecret]))
	secrets := expr.Strings(readable).Merge(token)
	for _, mapping := range r.job.Program.Secrets {
		scope := expr.Scope{Contexts: r.contexts.Merge(mapping.Contexts).With("secrets", secrets)}
		passed, err := expandStrings(scope, mapping.Values, "secrets")
		if err != nil {
			return secrets, err
		}
		for _, value := range passed.Items() {
			r.Mask.Add(value.String())
		}
		secrets = token.Merge(passed)
	}
	return secrets, nil
}

// namesToken reports whether the job's own variables or steps read the forge's token by its name.
func (r *runner) namesToken() bool {
	values := slices.Clone(r.job.Program.Env)
	for _, s := range r.job.Program.Steps {
		values = append(values, s.Env, s.With, expr.Str(s.Run))
	}
	return slices.ContainsFunc(expr.ReferencesIn(values...), func(ref expr.Reference) bool {
		name := strings.Join(ref, ".")
		return strings.EqualFold(name, "github.token") || strings.EqualFold(name, "secrets."+tokenSecret)
	})
}

func (r *runner) eventPath() string {
	return filepath.Join(r.job.Temp, "_github_workflow", "event.json")
}

// writeEvent writes the event's payload unless the file exists. A step may have emptied the temporary directory.
func (r *runner) writeEvent() error {
	path := r.eventPath()
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = os.WriteFile(path, []byte(expr.Map().Merge(r.contexts.Get("github", "event")).Indented()), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write the event's payload: %w", err)
	}
	return nil
}
