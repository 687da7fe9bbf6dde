package steps

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/commands"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// maxVariable is Linux's limit on the size of one variable, in bytes.
const maxVariable = 128<<10 - 1

// githubVariables has the members of the github context that are also variables.
var githubVariables = strings.Fields(`action action_path action_ref action_repository actor actor_id api_url base_ref env
	event_name event_path graphql_url head_ref job output path ref ref_name ref_protected ref_type repository repository_id
	repository_owner repository_owner_id retention_days run_attempt run_id run_number server_url sha state step_summary
	triggering_actor workflow workflow_ref workflow_sha workspace`)

func (r *runner) setBaseEnv() {
	r.baseEnv = map[string]string{"CI": "true"}
	setEntries(r.baseEnv, r.Env)
	if r.baseEnv["ImageOS"] == "" {
		r.baseEnv["ImageOS"] = ImageOS()
	}
}

// ImageOS returns a name such as "ubuntu24" for the system in which this process runs.
func ImageOS() string {
	release, _ := os.ReadFile("/etc/os-release") // many small images have none
	return imageOS(string(release))
}

func setEntries(env map[string]string, entries []string) {
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
}

// imageOS returns a name such as "ubuntu24" for the text of os-release. Actions use it in cache keys.
func imageOS(release string) string {
	values := make(map[string]string)
	setEntries(values, strings.Split(strings.NewReplacer(`"`, "", "'", "").Replace(release), "\n"))
	major, _, _ := strings.Cut(values["VERSION_ID"], ".")
	return cmp.Or(values["ID"], "linux") + major
}

// variablePrefixes returns the prefixes of the variables for the github context. A workflow in a forge's own directory
// may use that forge's names.
func (r *runner) variablePrefixes() []string {
	switch dir, _, _ := strings.Cut(r.job.Program.File, "/"); dir {
	case ".forgejo", ".gitea":
		return []string{"GITHUB_", strings.ToUpper(dir[1:]) + "_"}
	}
	return []string{"GITHUB_"}
}

// environment returns the variables of a step's process in the job's container.
func (r *runner) environment(c *call) map[string]string {
	env := maps.Clone(r.baseEnv)
	maps.Copy(env, r.stepVariables(c))
	if len(r.path) > 0 {
		env["PATH"] = strings.TrimSuffix(strings.Join(r.path, ":")+":"+env["PATH"], ":")
	}
	return env
}

// stepVariables returns the variables that do not depend on an image. A workflow cannot override GITHUB_* and RUNNER_*.
func (r *runner) stepVariables(c *call) map[string]string {
	env := make(map[string]string)
	for name, value := range c.scope.Contexts.Get("env").Fields() {
		env[name] = value.String()
	}
	r.setNPMLogin(c, env)
	github := c.scope.Contexts.Get("github")
	for _, prefix := range r.variablePrefixes() {
		env[prefix+"ACTIONS"] = "true"
		for _, key := range githubVariables {
			if value := github.Get(key); !value.IsNull() {
				env[prefix+strings.ToUpper(key)] = value.String()
			}
		}
	}
	for key, value := range r.contexts.Get("runner").Fields() {
		env["RUNNER_"+strings.ToUpper(key)] = value.String()
	}
	return env
}

// entries returns variables as KEY=VALUE, or an error if a process cannot receive one of them.
func entries(env map[string]string) ([]string, error) {
	list := make([]string, 0, len(env))
	for _, name := range slices.Sorted(maps.Keys(env)) {
		entry := name + "=" + env[name]
		switch {
		case name == "" || strings.ContainsRune(name, '='):
			return nil, fmt.Errorf("%q is not the name of a variable", name)
		case strings.ContainsRune(entry, 0):
			return nil, fmt.Errorf("the variable %q contains a NUL byte; encode binary data with base64", name)
		case len(entry) > maxVariable:
			return nil, fmt.Errorf("the variable %s is longer than Linux's limit of 128 KiB; pass the data in a file", name)
		}
		list = append(list, entry)
	}
	return list, nil
}

// runProcess runs the process of a script or an action, and applies its commands and files.
func (r *runner) runProcess(ctx context.Context, c *call, p Process, env map[string]string, echo string) Result {
	explainDocker := r.watchDocker(&p, env)
	var err error
	if p.Env, err = entries(env); err == nil {
		err = cmp.Or(checkWorkspace(p.Dir), r.writeEvent())
	}
	if err != nil {
		return r.fail(c, err)
	}
	r.echo(c, echo)
	stream := r.commands.Stream(r.Host.Log(), strings.EqualFold(env["ACTIONS_ALLOW_UNSECURE_COMMANDS"], "true"))
	p.Output = stream
	ctx, stopped := r.untilCanceled(ctx, c)
	res, files := r.Host.Run(ctx, p)
	res = explainDocker(res)
	res.canceled = stopped() && res.Failed()
	effects := stream.Effects()
	r.apply(c, effects, files)
	if files.Err != nil {
		r.annotate(c, "error", files.Err.Error())
	}
	if err := cmp.Or(effects.Err, files.Err); err != nil && !res.Failed() {
		return failure(err.Error())
	}
	return res
}

// checkWorkspace returns an error if the directory in which a process starts is gone.
func checkWorkspace(dir string) error {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return fmt.Errorf("an earlier step has deleted the workspace %s; delete only its contents, or create it again", dir)
	}
	return nil
}

// apply stores the values that a process has set. Those in its files override those of its commands.
func (r *runner) apply(c *call, effects commands.Effects, files FileValues) {
	merge := func(to map[string]string, printed []commands.Variable, written map[string]string) {
		for _, v := range printed {
			to[v.Name] = v.Value
		}
		maps.Copy(to, written)
	}
	env := make(map[string]string)
	merge(c.outputs, effects.Outputs, files.Outputs)
	merge(c.state, effects.State, files.State)
	merge(env, effects.Env, files.Env)
	var added []expr.Field
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if strings.EqualFold(name, "NODE_OPTIONS") {
			r.annotate(c, "warning", `a step cannot set NODE_OPTIONS for later steps; set it with "env"`)
			continue
		}
		added = append(added, text(name, env[name]))
		if r.exported != nil {
			r.exported[name] = env[name]
		}
	}
	if len(added) > 0 {
		r.env = r.env.Merge(expr.ExactMap(added...))
	}
	for _, dir := range slices.Concat(effects.Path, files.Path) {
		r.path = slices.Insert(slices.DeleteFunc(r.path, func(old string) bool { return old == dir }), 0, dir)
	}
}
