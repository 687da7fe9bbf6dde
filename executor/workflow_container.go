package executor

// This file makes a container resemble a GitHub runner.

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/executor/internal/nodejs"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runnerprofile"
	"github.com/codepr/narwhal/internal/workflow/toolcache"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// fallbackDir holds the commands for an image that lacks them. It is in the attempt's directory, and last in PATH.
const fallbackDir = InDir + "/bin"

// sudoScript returns the fallback for sudo, which runs package sudo.
func (d *Docker) sudoScript() []byte {
	return []byte("#!/bin/sh\nexec " + strings.Join(d.superviseCommand("--sudo", "--"), " ") + " \"$@\"\n")
}

// replacesRunner reports whether a workflow's job has no "container", so that its image stands for GitHub's virtual
// machine. Its container runs as root whatever the image's USER is. The supervisor may then switch to the user runner.
func replacesRunner(job *pipeline.Job) bool { return job.Workflow != nil && job.Container == nil }

// capabilitiesOf returns the capabilities of a job's containers. Without AUDIT_WRITE, each sudo command prints an error.
func capabilitiesOf(job *pipeline.Job) []string {
	if job.Workflow == nil {
		return capabilities
	}
	return append(slices.Clone(capabilities), "AUDIT_WRITE")
}

// prepareWorkflow completes the spec of a job with actions or expressions, and creates its files. It does nothing for other jobs.
func (d *Docker) prepareWorkflow(s *attemptSetup, spec *supervise.Task) error {
	t := s.t
	if err := t.addWorkflow(spec, containerJobDir); err != nil || !t.Work.Spec.RunsActions() {
		return err
	}
	job, image := runtimeOf(spec), s.images[t.Work.Spec.Image]
	job.Container, job.Services = d.containerContexts(t, d.nets.Shared())
	s.workflowSpec = spec
	var err error
	if job.Docker, err = describeDocker(s, job); err != nil {
		return err
	}
	if err := d.offerTools(t, job); err != nil {
		return err
	}
	if t.nodeImage() != "" {
		job.Node = nodejs.Command()
	}
	if !isRoot(jobProfile(t.Work.Spec).runsAs(s.images)) {
		if !image.setsHome && spec.Workflow != nil { // the user may have no home directory
			spec.Env = slices.Insert(spec.Env, 0, "HOME="+filepath.Join(job.Root, workflowHomeDir))
		}
		return nil
	}
	job.ToolCache = toolcache.StandardDir
	if replacesRunner(t.Work.Spec) {
		job.Profile = &runnerprofile.Spec{
			Workspace: spec.Dir, Temp: job.Temp, Actions: filepath.Join(job.Root, jobspec.ActionsDir), ToolCache: job.ToolCache,
			AsRunner: t.Work.Spec.Workflow.AsRunner, Sudo: filepath.Join(containerJobDir, fallbackDir, "sudo"),
		}
	}
	fallback := ":" + filepath.Join(containerJobDir, fallbackDir)
	job.ImageEnv = []string{"USER=root", "PATH=" + image.path + fallback}
	if i := slices.IndexFunc(spec.Env, func(entry string) bool { return strings.HasPrefix(entry, "PATH=") }); i >= 0 {
		spec.Env[i] += fallback
	}
	sudo := filepath.Join(t.Dir, fallbackDir, "sudo")
	return errors.Join(t.mkdir(fallbackDir, 0o755), os.WriteFile(sudo, d.sudoScript(), 0o755), os.Chmod(sudo, 0o755))
}
