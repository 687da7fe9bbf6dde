package executor

// This file gives a job with actions the containers of its Docker actions, and its builder. All share the network of the
// job's container. The job chooses what they run, so separate networks would protect nothing.

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/pipeline"
)

const (
	actionBuilder = "builder" // the name of its step container
	// actionLayersDir is the subdirectory of an attempt's directory with the layer caches of that builder.
	actionLayersDir = "action-layers"
)

func dockerUse(job *pipeline.Job) jobspec.Docker { return job.StepRuntime().DockerUse() }

func actionContainerName(i int) string { return fmt.Sprintf("a%d", i+1) }

func hasStepContainers(t Task) bool {
	use := dockerUse(t.Work.Spec)
	return len(stepContainerNames(t)) > 0 || use.Builder || len(use.Images) > 0
}

// actionImages returns the images of the job's Docker actions and of their builder.
func (t Task) actionImages() []string {
	use := dockerUse(t.Work.Spec)
	if use.Builder && t.builderImage != "" {
		return append([]string{t.builderImage}, use.Images...)
	}
	return use.Images
}

// describeDocker returns what the job's steps know about its engine and its containers, and creates their directories.
func describeDocker(s *attemptSetup, job *steps.Job) (steps.Docker, error) {
	t, use := s.t, dockerUse(s.t.Work.Spec)
	d := steps.Docker{Shared: []string{containerWorkspace, job.Root}}
	for i, image := range use.Images {
		info := s.images[image]
		c := steps.Container{Image: image, Entrypoint: info.command.entrypoint, Cmd: info.command.cmd}
		if info.unavailable != nil {
			c.Missing = info.unavailable.Message
		} else {
			c.Name = actionContainerName(i)
		}
		d.Containers = append(d.Containers, c)
	}

	refused := cmp.Or(t.Work.Workflow, new(jobspec.Assignment)).Actions.Refused
	switch host := jobProfile(t.Work.Spec).host; {
	case host != nil && host.Docker:
		d.Socket = containerDockerSocket
	case t.Work.Engine:
		d.Private = true
		d.PrivateSocket = sharedEngineSocket
		d.Expected = use.PrivateEngine
	default:
		d.NoEngine = whyNoEngine(t.Work.Spec, refused)
	}

	switch generator := t.Work.Spec.GeneratedBy; {
	case use.Builder:
		d.Builder, d.Layers = actionBuilder, path.Join(containerJobDir, actionLayersDir)
		return d, t.mkdir(actionLayersDir, 0o777)
	case refused.Builder != "":
		d.NoBuilder = withRetryAdvice(refused.Builder)
	case generator != "":
		d.NoBuilder = `add image-build to "generate.allow" in job ` + generator
	default:
		d.NoBuilder = "the job's plan has none; commit the action if a step creates it, " +
			"or retry the whole build if the capability image-build is new"
	}
	return d, nil
}

// whyNoEngine says why a job has no engine, and how to get a private one. A leader of an earlier release has none.
func whyNoEngine(job *pipeline.Job, refused jobspec.DockerRefusals) string {
	const nameCommand = `add a step that names the command, such as "run: docker version"`
	mayUseHost := job.Workflow != nil && refused.Engine == ""

	switch private := withRetryAdvice(refused.PrivateEngine); {
	case private != "" && mayUseHost && !dockerUse(job).PrivateEngine:
		return private + "; for the host's engine, " + nameCommand
	case private != "":
		return private
	case job.Workflow == nil:
		return `add "docker: true" to the job`
	case mayUseHost:
		return "its plan asks for none; " + nameCommand + ", or retry the whole build if the capability docker is new"
	}
	return withRetryAdvice(refused.Engine)
}

// withRetryAdvice completes a refusal that names a fix. A retry of the job alone would keep its plan.
func withRetryAdvice(refusal string) string {
	if strings.Contains(refusal, "; ") {
		return refusal + ", and then the whole build must run again"
	}
	return refusal
}

// actionLayersMount returns the mount of the builder's layer caches at target.
func (t Task) actionLayersMount(target string) mount.Mount {
	return mount.Mount{Type: mount.TypeBind, Source: filepath.Join(t.Dir, actionLayersDir), Target: target}
}

// actionContainerSpecs is like stepContainerSpecs, for the job's actions.
func (d *Docker) actionContainerSpecs(s *attemptSetup, job string) (specs []containerSpec) {
	t, use := s.t, dockerUse(s.t.Work.Spec)
	for i, image := range use.Images {
		if s.images[image].unavailable != nil {
			continue
		}
		spec := d.stepContainerSpec(t, actionContainerName(i), image, job)
		spec.action = true
		// The action gets symbolic links here. The job could replace the source of a mount inside its workspace.
		spec.mounts = append(spec.mounts,
			mount.Mount{Type: mount.TypeTmpfs, Target: steps.GitHubDir, TmpfsOptions: &mount.TmpfsOptions{Mode: 0o777}})
		specs = append(specs, spec)
	}
	if !use.Builder {
		return specs
	}
	config := d.buildConfig(t)
	config.OnRequest, config.Launcher = true, d.superviseCommand("--service", containerServiceDir)
	spec := d.stepContainerSpec(t, actionBuilder, t.builderImage, job)
	d.asBuilder(&spec, t, config, use.Dockerfiles)
	spec.mounts = append(spec.mounts, t.actionLayersMount(imagebuild.LayersDir))
	return append(specs, spec)
}
