package executor

// This file prepares plugin steps. Each runs in a step container of its own.

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// imageCommand is the program that an image runs by default.
type imageCommand struct {
	entrypoint, cmd []string
	dir             string // the image's WORKDIR
}

// argv returns the command line that the engine would run. c may be nil. A non-empty args replaces the image's command.
func (image imageCommand) argv(c *pipeline.Container, args []string) []string {
	switch {
	case c != nil && slices.Equal(c.Entrypoint, []string{""}):
		return args
	case c != nil && len(c.Entrypoint) > 0:
		return slices.Concat(c.Entrypoint, args)
	case len(args) > 0:
		return slices.Concat(image.entrypoint, args)
	}
	return slices.Concat(image.entrypoint, image.cmd)
}

// pluginArgv returns the command line of a plugin. A plugin starts in the workspace, so the image's own relative path
// is made absolute. Otherwise a file of the repository would run in place of the plugin.
func (image imageCommand) pluginArgv(c *pipeline.Container) []string {
	argv := image.argv(c, nil)
	ownProgram := len(argv) > 0 && (c == nil || len(c.Entrypoint) == 0)
	if ownProgram && strings.Contains(argv[0], "/") && !path.IsAbs(argv[0]) {
		argv[0] = path.Join(cmp.Or(image.dir, "/"), argv[0])
	}
	return argv
}

// preparePlugins completes the plugin steps in spec. It moves the isolated ones to s.isolated.
func (s *attemptSetup) preparePlugins(spec *supervise.Task, baseEnv []string) {
	s.isolated = make(map[string]*supervise.IsolatedStep)
	for i := range s.t.Work.Spec.Steps {
		from, step := &s.t.Work.Spec.Steps[i], &spec.Steps[i]
		if from.Plugin == nil {
			continue
		}
		argv := s.images[from.Image].command.pluginArgv(from.Container)
		step.Plugin = &supervise.Plugin{Image: from.Image, Argv: argv, Failed: s.t.Work.Build.NeedFailed}
		if len(argv) == 0 && step.Missing == nil {
			step.Missing = &supervise.Missing{Cause: fsm.CauseConfig, Message: fmt.Sprintf(
				`image %s has no entrypoint and no command, so it is not a plugin; use "command" instead of "settings"`,
				from.Image)}
		}
		if isIsolated(s.t, from) {
			s.isolated[step.Satellite] = isolate(s.t, spec, i, baseEnv)
		} else {
			addPluginSettings(s.t, step, i, s.t.Work.Spec.Env)
		}
	}
}

// addPluginSettings adds the variables of the job's plugin step i to step. The operator's variables, jobEnv and the
// step's own variables override those of pluginVariables, and the settings override everything.
func addPluginSettings(t Task, step *supervise.Step, i int, jobEnv map[string]string) {
	plugin, env := t.Work.Spec.Steps[i].Plugin, pluginVariables(t, i)
	maps.DeleteFunc(env, func(name, _ string) bool {
		_, inJob := jobEnv[name]
		_, inSettings := t.Work.Variables[name]
		return name != "CI" && (inJob || inSettings)
	})
	step.Env = slices.Concat(envList(env), step.Env, envList(plugin.Settings))
	maps.DeleteFunc(step.SecretEnv, func(name, _ string) bool { _, set := plugin.Settings[name]; return set })
	maps.Copy(step.SecretEnv, plugin.SecretSettings)
	step.SecretJSON = plugin.SecretJSON
}

// isIsolated reports whether a step is a plugin that receives a secret which is restricted to plugin images.
func isIsolated(t Task, step *pipeline.Step) bool {
	return step.Plugin != nil && step.Skip == "" &&
		slices.ContainsFunc(step.SecretNames(), func(name string) bool { return slices.Contains(t.Work.PluginSecrets, name) })
}

// isolate returns the input of the container of step i, and removes the step's variables from spec. The file can set
// only the plugin's settings, because a variable such as LD_PRELOAD or HTTPS_PROXY could leak the secret.
func isolate(t Task, spec *supervise.Task, i int, baseEnv []string) *supervise.IsolatedStep {
	own := &spec.Steps[i]
	isolated := &supervise.IsolatedStep{Task: *spec, Step: *own, Secrets: make(map[string]string)}
	isolated.Task.Steps = nil
	variables := maps.Clone(t.Work.Variables)
	if t.Work.PackageScope != "" { // an older leader sends neither field, and grants all variables
		maps.DeleteFunc(variables, func(name, _ string) bool { return !slices.Contains(t.Work.PluginVariables, name) })
	}
	isolated.Task.Env = slices.Concat(baseEnv, envList(commitEnv(t)), envList(variables), envList(builtinEnv(t)),
		envList(t.Env))
	isolated.Step.Env, isolated.Step.SecretEnv = nil, make(map[string]string)
	isolated.Step.Secrets = slices.DeleteFunc(slices.Clone(own.Secrets), func(name string) bool {
		return slices.Contains(t.Work.WithheldSecrets[i], name)
	})
	addPluginSettings(t, &isolated.Step, i, nil)
	for _, name := range slices.Concat(own.Secrets, t.Work.Spec.Steps[i].SecretNames()) {
		if value, ok := t.Secrets[name]; ok {
			isolated.Secrets[name] = value
		}
	}
	own.Env, own.Secrets, own.SecretEnv = nil, nil, nil
	return isolated
}

// supervisorSecrets returns the secrets that the job's supervisor receives.
func (t Task) supervisorSecrets() map[string]string {
	secrets := maps.Clone(t.Secrets)
	for _, name := range t.Work.PluginSecrets {
		delete(secrets, name)
	}

	if token, ok := secrets[credential.ForgeTokenName]; ok && t.Work.RegistryToken == grant.FromSecret {
		delete(secrets, credential.ForgeTokenName)
		secrets[credential.PackagesToken] = token
	}
	return secrets
}

// isolateContainer makes c the container of an isolated step. It has its own network namespace, because containers that
// share one also share /etc/hosts and /etc/resolv.conf, which other steps can write.
func (d *Docker) isolateContainer(c *containerSpec, step *supervise.IsolatedStep) {
	c.isolated, c.networkOf, c.input = true, "", jsonInput(step)
	c.config.Entrypoint = d.superviseCommand("--isolated", "--satellite", c.name, containerJobDir)
}
