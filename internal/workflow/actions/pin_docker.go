package actions

// This file decides how a job's steps get Docker: from the engine, from the image builder, or in step containers.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/actions/allowlist"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// maxContainers limits the step containers for a job's Docker actions. Beyond half of it, uses of one image share a container.
const maxContainers = 32

// dockerUse collects what the steps of a job need.
type dockerUse struct {
	engine      bool
	dockerfiles bool
	images      []string
	required    []string // the images of the steps that are not optional
	// steps holds those that narwhal performs unless the job has an engine, which a later step may ask for.
	steps []dockerStep
	// needed has the capabilities without which a step would fail. Only a preview reads it.
	needed jobspec.Docker
}

// addNeeds adds the least capability with which a step works.
func (u *dockerUse) addNeeds(f frame, step *workflow.Step) {
	action := dockerinputs.ActionOf(step.Uses)
	known, _ := f.evaluate(step.With)

	switch _, exceedsBuilder := errors.AsType[dockerinputs.EngineError](action.Check(known)); {
	case exceedsBuilder, action == "" && step.EngineUse() != "":
		u.needed.Engine = true
	case action == dockerinputs.BuildPush:
		u.needed.Builder = true
	}
}

type dockerStep struct {
	frame frame
	step  *workflow.Step
	uses  jobspec.Uses
}

// addImage adds a container for a step. The rules for actions apply to the images that the repository chooses, and to
// those that a "uses" names.
func (p *pinner) addImage(f frame, image string, checkRules bool) error {
	if !f.optional {
		p.docker.required = append(p.docker.required, image)
	}
	err := pipeline.CheckImage(image)
	if err == nil && checkRules {
		err = allowlist.CheckImage(p.settings(), image)
	}

	switch all := p.docker.images; {
	case err != nil:
		return err
	case len(all) >= maxContainers/2 && slices.Contains(all, image):
	case len(all) == maxContainers:
		return fmt.Errorf("the job's actions need more than %d containers; split it into several jobs", maxContainers)
	default:
		p.docker.images = append(all, image)
	}
	return nil
}

// addDockerAction adds what an action with "using: docker" needs.
func (p *pinner) addDockerAction(f frame, action *workflow.Action, local bool) error {
	image, ok := action.RegistryImage()
	if !ok {
		p.docker.dockerfiles = true
		p.docker.needed.Builder = p.docker.needed.Builder || !f.optional
		return nil
	}
	return p.addImage(f, image, local)
}

// finishDocker sets the job's Docker, and pins the real actions if the job has an engine.
func (p *pinner) finishDocker(ctx context.Context, job *pipeline.Job) error {
	granted := p.grantedDocker()
	ownEngine := job.Host != nil && job.Host.Docker || job.Env["DOCKER_HOST"] != "" || workflow.NamesEngine(p.spec.Program) ||
		slices.ContainsFunc(job.Steps, namesEngine)
	use := jobspec.Docker{Engine: p.docker.engine && granted.Engine && !ownEngine && job.Workflow != nil}
	builds := false
	for i := 0; i < len(p.docker.steps); i++ { // a real action may have further steps
		switch s := p.docker.steps[i]; {
		case use.Engine || ownEngine:
			if err := p.record(s.frame, s.step, p.pinRemote(ctx, s.frame, s.step, s.uses)); err != nil {
				return err
			}
		case granted.Builder && dockerinputs.ActionOf(s.step.Uses) == dockerinputs.BuildPush:
			builds = true
			p.planBuildContext(s)
		}
	}

	use.Dockerfiles, use.Images = p.docker.dockerfiles && granted.Builder, p.docker.images
	for _, image := range use.Images {
		if !slices.Contains(p.docker.required, image) {
			use.Optional = append(use.Optional, image)
		}
	}
	if use.Builder = builds || use.Dockerfiles; use.Engine || use.Builder || use.Images != nil {
		p.spec.Docker = &use
	}
	return nil
}

// namesEngine reports whether a step of narwhal.yml with "uses" or "run" names an engine or a builder.
func namesEngine(step pipeline.Step) bool {
	if step.Skip != "" || step.Runtime.Source() == "" {
		return false
	}
	text, _ := json.Marshal(step) // it cannot fail
	return workflow.NamesEngine(string(text))
}

// grantedDocker returns the capabilities that the job may get. It gets no more than its placeholder or its generator,
// to which the rules for privileged jobs have been applied.
func (p *pinner) grantedDocker() jobspec.Docker {
	refused := p.settings().Refused
	granted := jobspec.Docker{Engine: refused.Engine == "", Builder: refused.Builder == ""}
	if p.Previews {
		granted.Engine = granted.Engine || p.docker.needed.Engine
		granted.Builder = granted.Builder || p.docker.needed.Builder
	}
	if a := p.Work.Workflow; a != nil && a.Placeholder != nil {
		limit := a.Placeholder.DockerUse()
		granted.Engine, granted.Builder = granted.Engine && limit.Engine, granted.Builder && limit.Builder
	}
	if f := p.Work.FollowUp; f != nil && f.Generator != nil {
		granted.Builder = granted.Builder && slices.Contains(f.Generator.Generate.Allow, string(pipeline.CapImageBuild))
	}
	return granted
}

// planBuildContext stages a copy of the commit if a build may use it as its context.
func (p *pinner) planBuildContext(s dockerStep) {
	known, _ := s.frame.evaluate(s.step.With)
	staged := slices.ContainsFunc(p.spec.Checkouts, func(c jobspec.Checkout) bool { return c.Context })
	if !staged && dockerinputs.UsesCommit(known.Get("context").String()) {
		_, err := p.own.ReadFile(".gitmodules")
		p.spec.Checkouts = append(p.spec.Checkouts, jobspec.Checkout{Depth: 1, Submodules: err == nil, Context: true})
	}
}
