// Package nativedocker performs docker/login-action, setup-buildx-action, setup-qemu-action and build-push-action in a job
// without a Docker engine. It runs in the supervisor, and sends each build to the job's builder. It also adapts the
// inputs of the real actions to the job's engine.
//
// Invariant: a push uses only the logins in the job's own Docker configuration, and those of its credential helpers.
//
// Start reading at Runner.Run.
package nativedocker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// Runner performs the Docker steps of one job.
type Runner struct {
	Job *steps.Job
	// Mask hides a value in the job's log.
	Mask func(value string)

	files sync.Mutex // guards Docker's configuration and the copy of the commit; steps of narwhal.yml can run in parallel

	builders         sync.Mutex // guards the next two fields
	replacedBuilders []string   // the names of the builders that use the driver "docker" instead of their own
	hasOtherBuilder  bool       // a step has set up a builder outside the private engine
}

// Run implements steps.Hooks.Native. It declines a step for which the plan has fetched the real action.
func (r *Runner) Run(ctx context.Context, step *steps.NativeStep) (handled bool, err error) {
	action := dockerinputs.ActionOf(step.Uses)
	if _, fetched := r.Job.Actions[step.Uses]; action == "" || fetched {
		if !r.usesPrivateEngine(step) {
			return false, nil
		}
		if needsBuilder, err := r.adapt(action, step); !needsBuilder || err != nil {
			return false, err
		}
	}

	for _, name := range action.Unknown(step.Inputs) {
		step.Printf("warning: %s has no input %q", action, name)
	}
	switch action {
	case dockerinputs.Login:
		err = r.login(step)
	case dockerinputs.BuildPush:
		err = r.build(ctx, step)
	default:
		err = setUp(action, step)
	}
	if _, needsEngine := errors.AsType[dockerinputs.EngineError](err); needsEngine {
		err = steps.Denied(fmt.Sprintf("%v; %s", err, r.engineAdvice()))
	}
	return true, err
}

// engineAdvice says what to do about an input that only the real action supports.
func (r *Runner) engineAdvice() string {
	if r.Job.Docker.Private {
		return "the job's plan has not chosen the real action: write that input without values of other steps, " +
			"or retry the whole build if the capability engine is new"
	}
	return "remove it, or give the job an engine: " + cmp.Or(r.Job.Docker.NoEngine, "run it on a node with Docker")
}

// setUp performs SetupBuildx or SetupQEMU. The node provides the builder and the emulators.
func setUp(action dockerinputs.Action, step *steps.NativeStep) error {
	if err := action.Check(step.Inputs); err != nil {
		return err
	}
	step.Outputs["platforms"] = "linux/" + runtime.GOARCH
	if action == dockerinputs.SetupQEMU {
		step.Printf("a job cannot install emulators; RUN instructions for other platforms use the node's qemu-user-static")
		return nil
	}
	step.Outputs["name"] = cmp.Or(step.Inputs.Get("name").String(), "narwhal")
	step.Outputs["platforms"] = cmp.Or(step.Inputs.Get("platforms").String(), step.Outputs["platforms"])
	step.Printf("docker/build-push-action uses narwhal's image builder")
	return nil
}
