package executor

// This file makes a container resemble a GitHub runner.

import (
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/internal/workflow/toolcache"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// replacesRunner reports whether a workflow's job has no "container", so that its image stands for GitHub's virtual
// machine. Such a job runs as root whatever the image's USER is, because other users cannot gain privileges with sudo.
func replacesRunner(job *pipeline.Job) bool { return job.Workflow != nil && job.Container == nil }

// capabilitiesOf returns the capabilities of a job's containers. Without AUDIT_WRITE, each sudo command prints an error.
func capabilitiesOf(job *pipeline.Job) []string {
	if job.Workflow == nil {
		return capabilities
	}
	return append(slices.Clone(capabilities), "AUDIT_WRITE")
}

// prepareWorkflow completes the spec of a workflow's job, and creates its files. It does nothing for other jobs.
func (d *Docker) prepareWorkflow(s *attemptSetup, spec *supervise.Task) error {
	if err := s.t.addWorkflow(spec); err != nil || spec.Workflow == nil {
		return err
	}
	job, image := spec.Workflow, s.images[s.t.Work.Spec.Image]
	var defaults []string
	if isRoot(jobProfile(s.t.Work.Spec).runsAs(s.images)) {
		job.ToolCache = toolcache.StandardDir
	} else if !image.setsHome { // the user may have no home directory
		defaults = append(defaults, "HOME="+filepath.Join(job.Root, workflowHomeDir))
	}
	spec.Env = append(defaults, spec.Env...)
	return nil
}
