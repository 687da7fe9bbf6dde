package actions

// This file decides how a job's steps get Docker: from an engine, from the image builder, or in step containers.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/actions/allowlist"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// maxContainers limits the step containers for a job's Docker actions. Beyond half of it, uses of one image share a container.
const maxContainers = 32

// dockerUse collects what the steps of a job need.
type dockerUse struct {
	engine         bool // a step uses an engine at GitHub
	mountsSocket   bool // the job's container mounts the socket of the private engine
	exceedsBuilder bool // a step that may run does not work with only the builder
	ownBuilder     bool // an earlier step has selected a builder of Buildx that is not the engine's
	dockerfiles    bool
	images         []string
	required       []string // the images of the steps that are not optional
	// steps holds those that narwhal performs unless the job has an engine, which a later step may ask for.
	steps []dockerStep
	// needed has what the steps that are not optional would fail without. Only a preview reads it.
	needed struct {
		engine, builder bool
		either          bool // a build for which an engine or the builder is enough
	}
}

// addStep adds the least with which a step works.
func (u *dockerUse) addStep(f frame, step *workflow.Step) {
	action := dockerinputs.ActionOf(step.Uses)
	needsEngine := step.EngineUse() != ""
	u.engine = u.engine || needsEngine

	var known expr.Value
	var unknown []string
	if action != "" {
		known, unknown = f.evaluate(step.With)
		_, needsEngine = errors.AsType[dockerinputs.EngineError](action.Check(known))
	}

	isSkipped := f.optional && f.reached == expr.False
	if action == dockerinputs.SetupBuildx && !isSkipped {
		u.ownBuilder = f.reached == expr.True && dockerinputs.SelectsOwnBuilder(known, unknown)
	}

	// The engine's own builder leaves the image there. Without it, a later step would pull an older image of that tag.
	loadsImage := action == dockerinputs.BuildPush && !u.ownBuilder && !dockerinputs.Pushes(known)
	if !isSkipped && (needsEngine || loadsImage || action.MayNeedEngine(unknown)) {
		u.exceedsBuilder = true
	}

	switch {
	case f.optional:
	case needsEngine:
		u.needed.engine = true
	case action == dockerinputs.BuildPush && dockerinputs.DriverLimit(known) != "":
		u.needed.builder = true
	case action == dockerinputs.BuildPush:
		u.needed.either = true
	}
}

type dockerStep struct {
	frame frame
	step  *workflow.Step
	uses  jobspec.Uses
}

// mayExceedDriver reports whether a build may need the builder, even in a job with a private engine.
func (s dockerStep) mayExceedDriver() bool {
	known, unknown := s.frame.evaluate(s.step.With)
	return dockerinputs.DriverLimit(known) != "" || dockerinputs.MayExceedDriver(unknown)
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
		p.docker.needed.builder = p.docker.needed.builder || !f.optional
		return nil
	}
	return p.addImage(f, image, local)
}

// finishDocker sets the job's Docker, and pins the real actions if the job has an engine.
func (p *pinner) finishDocker(ctx context.Context, job *pipeline.Job) error {
	granted := p.grantedDocker()
	ownEngine := job.Host != nil && job.Host.Docker || job.Env["DOCKER_HOST"] != "" || workflow.NamesEngine(p.spec.Program) ||
		slices.ContainsFunc(job.Steps, namesEngine)

	var use jobspec.Docker
	realActions := ownEngine
	mayUseHost := granted.Engine && job.Workflow != nil
	switch {
	case ownEngine:
	case granted.PrivateEngine:
		// The builder has a layer cache, so a job keeps it unless it would otherwise have the host's engine.
		prefersEngine := mayUseHost || !granted.Builder
		realActions = p.docker.exceedsBuilder || p.docker.engine && prefersEngine
		use.PrivateEngine = realActions || p.docker.mountsSocket
	default:
		use.Engine = p.docker.engine && mayUseHost
		realActions = use.Engine
	}

	builds := false
	for i := 0; i < len(p.docker.steps); i++ { // a real action may have further steps
		s := p.docker.steps[i]
		action := dockerinputs.ActionOf(s.step.Uses)
		needsPrivileges := use.PrivateEngine && action == dockerinputs.SetupQEMU
		if realActions && !needsPrivileges {
			if err := p.record(s.frame, s.step, p.pinRemote(ctx, s.frame, s.step, s.uses)); err != nil {
				return err
			}
		}

		// The follow-up plan of a placeholder knows more, and gets no builder unless the placeholder has one.
		mayBeNative := !realActions || use.PrivateEngine && (p.placeholder || s.mayExceedDriver())
		if granted.Builder && action == dockerinputs.BuildPush && mayBeNative {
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
	if use.Builder = builds || use.Dockerfiles; use.Engine || use.PrivateEngine || use.Builder || use.Images != nil {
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
	settings := p.settings()
	granted := jobspec.Docker{
		Engine: settings.Refused.Engine == "", PrivateEngine: settings.PrivateEngine, Builder: settings.Refused.Builder == "",
	}
	if needed := p.docker.needed; p.Previews {
		if needed.engine || p.docker.mountsSocket {
			granted.PrivateEngine = settings.PrefersPrivateEngine(true)
		}
		granted.Builder = granted.Builder || needed.builder || needed.either && !granted.PrivateEngine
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
