package supervise

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Plugin is the program of a step that has no commands.
type Plugin struct {
	Image string   `json:"image"` // for messages
	Argv  []string `json:"argv"`  // not empty, unless Step.Missing is set
	// Failed is true if the plugin must report a failed build. The supervisor also sets it if a step has failed or the
	// job is being stopped.
	Failed bool `json:"failed,omitempty"`
}

// runPlugin runs a plugin's program without a shell. It then kills the program's background processes, which would
// have ended with its container in Woodpecker and Drone.
func (h *execHost) runPlugin(ctx context.Context, i int, step *Step, env []string, out *output) exitResult {
	argv := slices.Clone(step.Plugin.Argv)
	if argv[0] = lookProgram(argv[0], h.workdir(step), env); argv[0] == "" {
		return configError("the entrypoint %s is not an executable file in %s", step.Plugin.Argv[0], h.task.where())
	}
	out.sink.Command(strings.Join(step.Plugin.Argv, " "))
	defer h.killSessions()
	return h.commandIn(ctx, h.workdir(step), i, argv, mergeEnv(env, step.Plugin.statusEnv(time.Now())), out)
}

// lookProgram is like lookPath, for a process that starts in dir.
func lookProgram(name, dir string, env []string) string {
	if strings.Contains(name, "/") && !filepath.IsAbs(name) {
		name = filepath.Join(dir, name)
	}
	return lookPath(name, env)
}

// statusEnv returns the variables of Woodpecker and Drone that depend on when the step starts.
func (p *Plugin) statusEnv(now time.Time) (env []string) {
	status := "success"
	if p.Failed {
		status = "failure"
	}
	for _, name := range []string{"CI_PIPELINE_STATUS", "CI_BUILD_STATUS", "DRONE_BUILD_STATUS", "DRONE_STAGE_STATUS"} {
		env = append(env, name+"="+status)
	}
	// Notification plugins compute the duration of the build from the FINISHED variables.
	for _, name := range []string{"CI_STEP_STARTED", "CI_PIPELINE_FINISHED", "DRONE_BUILD_FINISHED", "DRONE_STAGE_FINISHED"} {
		env = append(env, name+"="+strconv.FormatInt(now.Unix(), 10))
	}
	return env
}

// secretEnv returns the environment entries that hold the step's secrets, and the names of the secrets that are not in
// values. A variable that needs a missing secret is not set.
func (s *Step) secretEnv(values map[string]string) (env, missing []string) {
	add := func(variable, secret string) {
		if value, ok := values[secret]; ok {
			env = append(env, variable+"="+value)
		}
	}
	for _, name := range s.Secrets {
		add(name, name)
	}
	for _, variable := range slices.Sorted(maps.Keys(s.SecretEnv)) {
		add(variable, s.SecretEnv[variable])
	}
	for _, variable := range slices.Sorted(maps.Keys(s.SecretJSON)) {
		if document, ok := s.SecretJSON[variable].Render(values); ok {
			env = append(env, variable+"="+document)
		}
	}
	return env, slices.DeleteFunc(s.secretNames(), func(name string) bool { _, ok := values[name]; return ok })
}

// secretNames returns the sorted, distinct names of the step's secrets.
func (s *Step) secretNames() []string {
	names := slices.AppendSeq(slices.Clone(s.Secrets), maps.Values(s.SecretEnv))
	for _, template := range s.SecretJSON {
		names = append(names, template.Secrets()...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
