package executor

// This file resolves the keys user, workdir, entrypoint and pull, and the host access of each container.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/container"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// profile holds the settings of a job, a step or a service, including the inherited ones.
type profile struct {
	image string
	pipeline.Container
	host *pipeline.HostAccess // nil means no access
}

func newProfile(image string, c *pipeline.Container, host *pipeline.HostAccess) profile {
	p := profile{image: image, host: host}
	if c != nil {
		p.Container = *c
	}
	return p
}

func jobProfile(job *pipeline.Job) profile {
	p := newProfile(job.Image, job.Container, job.Host)
	if replacesRunner(job) {
		p.User = "0"
	}
	if dockerUse(job).Engine {
		p.host = new(*cmp.Or(p.host, new(pipeline.HostAccess)))
		p.host.Docker = true
	}
	return p
}

func serviceProfile(job *pipeline.Job, s *pipeline.Service) profile {
	p := newProfile(s.Image, s.Container, s.Host)
	p.Pull = cmp.Or(p.Pull, jobProfile(job).Pull)
	return p
}

// stepProfile returns the settings of a step. A plugin or an image build inherits only the pull policy. The job's user
// and entrypoint belong to its image.
func stepProfile(job *pipeline.Job, step *pipeline.Step) profile {
	p, parent := newProfile(cmp.Or(step.Image, job.Image), step.Container, step.Host), jobProfile(job)
	p.Pull = cmp.Or(p.Pull, parent.Pull)
	if step.Plugin != nil || step.Build != nil {
		return p
	}
	p.Workdir, p.host = cmp.Or(p.Workdir, parent.Workdir), cmp.Or(p.host, parent.host)
	if p.image == parent.image {
		p.User = cmp.Or(p.User, parent.User)
		if p.Entrypoint == nil {
			p.Entrypoint = parent.Entrypoint
		}
	}
	return p
}

// containerKey is equal for the command steps that can share a step container.
func (p profile) containerKey() string { return fmt.Sprintf("%q %q %q", p.image, p.User, p.host) }

// runsAs returns the user of the profile's processes.
func (p profile) runsAs(images map[string]imageInfo) string {
	return cmp.Or(p.User, images[p.image].user)
}

// containerProfile returns the settings of one of the attempt's containers.
func containerProfile(t Task, spec containerSpec) profile {
	job := t.Work.Spec
	switch spec.role {
	case label.RoleJob, label.RoleWarm:
		return jobProfile(job)
	case label.RoleService:
		i := slices.IndexFunc(job.Services, func(s pipeline.Service) bool { return s.Name == spec.name })
		return serviceProfile(job, &job.Services[i])
	case label.RoleStepContainer:
		for i, name := range stepContainerNames(t) {
			if name == spec.name {
				return stepProfile(job, &job.Steps[i])
			}
		}
	}
	return profile{image: spec.image}
}

// applyTo sets the user of a container, and the working directory and entrypoint of a service.
func (p profile) applyTo(config *container.Config, spec containerSpec, images map[string]imageInfo) {
	config.User = cmp.Or(config.User, p.User)
	if user := p.runsAs(images); !isRoot(user) && (spec.role == label.RoleJob || spec.role == label.RoleWarm) {
		// The supervisor starts as root to change the owner of the checkout. It then switches to the job's user.
		config.User, config.Labels[label.User] = "0:0", user
	}
	if spec.role == label.RoleService {
		config.WorkingDir = cmp.Or(config.WorkingDir, p.Workdir)
		if config.Entrypoint == nil {
			config.Entrypoint = p.Entrypoint
		}
	}
}

// applyToStep sets the directory and the entrypoint of a step. A plugin's entrypoint is its program, not a wrapper.
func (p profile) applyToStep(step *supervise.Step) {
	step.Workdir = p.Workdir
	if len(step.Command) > 0 && !slices.Equal(p.Entrypoint, []string{""}) {
		step.Entrypoint = p.Entrypoint
	}
}

// setUsers sets the user of the job, and of the steps that run in the job's container as another user.
func setUsers(spec *supervise.Task, job *pipeline.Job, images map[string]imageInfo) {
	user := jobProfile(job).runsAs(images)
	spec.KeepHome = images[job.Image].setsHome
	if !isRoot(user) {
		spec.User = user
	}
	names := make(map[string]string)
	for i := range spec.Steps {
		step, other := &spec.Steps[i], stepProfile(job, &job.Steps[i]).runsAs(images)
		if step.Satellite == "" && step.Skip == "" && other != user {
			names[other] = cmp.Or(names[other], fmt.Sprintf("u%d", len(names)+1))
			step.User, step.Satellite = other, names[other]
		}
	}
}

// pullPolicyOf returns the policy that the job asks for. If several of its containers use the image, the policy that
// pulls most often applies.
func pullPolicyOf(job *pipeline.Job, image string) pipeline.PullPolicy {
	profiles := []profile{jobProfile(job)}
	for i := range job.Services {
		profiles = append(profiles, serviceProfile(job, &job.Services[i]))
	}
	for i := range job.Steps {
		if step := &job.Steps[i]; step.Skip == "" && (step.Image != "" || step.Build == nil) {
			profiles = append(profiles, stepProfile(job, step))
		}
	}
	for _, policy := range []pipeline.PullPolicy{pipeline.PullAlways, pipeline.PullIfNotPresent, pipeline.PullNever} {
		if slices.ContainsFunc(profiles, func(p profile) bool { return p.image == image && p.Pull == policy }) {
			return policy
		}
	}
	return ""
}

// unsupportedByProcesses returns an error message if the job has a setting that only a container can provide.
func unsupportedByProcesses(job *pipeline.Job) string {
	for i := range job.Steps {
		step := &job.Steps[i]
		p, key := stepProfile(job, step), ""
		switch h := cmp.Or(p.host, new(pipeline.HostAccess)); {
		case step.Skip != "":
		case p.User != "" && !replacesRunner(job):
			key = "user"
		case h.Docker || h.Privileged || len(h.Volumes) > 0:
			key = "docker, privileged or volumes"
		}
		if key != "" {
			return fmt.Sprintf("step %s: this node runs jobs as plain processes and does not support %s; "+
				"use labels to select a node that runs containers", step.Name, key)
		}
	}
	return ""
}
