package nativedocker

// This file prepares the real actions for a private engine.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// usesPrivateEngine reports whether the docker commands of a step reach the job's private engine.
func (r *Runner) usesPrivateEngine(step *steps.NativeStep) bool {
	namesOther := func(entry string) bool {
		name, value, _ := strings.Cut(entry, "=")
		isDefault := value == "" || value == "default" || value == "unix:///var/run/docker.sock"
		return (name == "DOCKER_HOST" || name == "DOCKER_CONTEXT") && !isDefault
	}
	return r.Job.Docker.Private && !slices.ContainsFunc(step.Env, namesOther)
}

// adapt changes the inputs of a real action for the private engine. It returns true if only the builder can perform the
// step.
func (r *Runner) adapt(action dockerinputs.Action, step *steps.NativeStep) (needsBuilder bool, err error) {
	if action == dockerinputs.SetupBuildx {
		r.adaptBuildx(step)
		return false, nil
	}
	if action != dockerinputs.BuildPush && !bakeAction.MatchString(step.Uses) || !r.selectDockerDriver(step) {
		return false, nil
	}

	if limit := dockerinputs.DriverLimit(step.Inputs); limit != "" && action == dockerinputs.BuildPush {
		return true, r.checkBuilder(step, limit)
	}

	var removed dockerinputs.Caches
	if step.Inputs, removed = dockerinputs.WithoutCacheExports(step.Inputs); removed.Types != nil {
		step.Printf("the cache type=%s is left out, because the job's engine exports only type=inline",
			strings.Join(removed.Types, ", type="))
	}
	return false, createCacheDirs(step, removed.Dirs)
}

// checkBuilder returns an error if the builder cannot perform a step that exceeds a limit of the engine.
func (r *Runner) checkBuilder(step *steps.NativeStep, limit string) error {
	if err := dockerinputs.BuildPush.Check(step.Inputs); err != nil {
		return fmt.Errorf("the job's engine cannot %s, and the image builder cannot run this step: %w", limit, err)
	}
	if r.Job.Docker.Builder == "" {
		return steps.Denied(fmt.Sprintf("the job's engine cannot %s, so it needs the image builder: %s", limit, r.Job.Docker.NoBuilder))
	}
	return nil
}

func (r *Runner) adaptBuildx(step *steps.NativeStep) {
	r.builders.Lock()
	defer r.builders.Unlock()

	name := strings.TrimSpace(step.Inputs.Get("name").String())
	changed, ignored, ok := dockerinputs.WithDockerDriver(step.Inputs)
	if !ok {
		r.hasOtherBuilder = r.hasOtherBuilder || strings.TrimSpace(step.Inputs.Get("driver").String()) != "docker"
		return
	}

	step.Printf(`using the driver "docker", because "docker-container" needs a privileged container`)
	if ignored != nil {
		step.Printf("warning: these inputs have no effect with that driver: %s", strings.Join(ignored, ", "))
	}
	step.Inputs = changed
	r.replacedBuilders = append(r.replacedBuilders, name)
}

// selectDockerDriver reports whether a build uses the driver "docker". It removes the name of a builder that this driver
// has replaced.
func (r *Runner) selectDockerDriver(step *steps.NativeStep) bool {
	r.builders.Lock()
	defer r.builders.Unlock()

	switch name := strings.TrimSpace(step.Inputs.Get("builder").String()); {
	case name == "":
		return !r.hasOtherBuilder
	case slices.Contains(r.replacedBuilders, name):
		step.Inputs = step.Inputs.With("builder", expr.Str("default"))
		return true
	default:
		return name == "default"
	}
}
