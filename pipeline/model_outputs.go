package pipeline

import "github.com/codepr/narwhal/internal/job/credential"

// Deferred marks a job that refers to the outputs of other jobs. The job is only a placeholder: when its dependencies
// have ended, a follow-up plan job reads the file again and adds the job, or the jobs of its matrix. The placeholder
// lacks the values that depend on outputs. Its secrets, environment and host access are final.
type Deferred struct {
	// Job is the job's name, without the prefix of its generator.
	Job string `json:"job,omitempty"`
	// File is set instead of the other fields if the placeholder stands for all jobs of a generated file.
	File string `json:"file,omitempty"`
	// Build is the value of ${NARWHAL_BUILD}. A retry that reuses the plan keeps it, as it does for other jobs.
	Build string `json:"build,omitempty"`
	// Outputs lists the references to outputs, such as "needs.build.outputs.version", in sorted order.
	Outputs []string `json:"outputs,omitempty"`
}

// Generate describes a pipeline file that a job writes, and limits the access of the jobs in that file.
type Generate struct {
	File string `json:"file,omitempty"` // relative to the workspace
	// Depth is the number of generated files that lead to this one, including itself.
	Depth int `json:"depth,omitempty"`
	// Secrets and Environment are those of the generating job's command steps that are not skipped.
	Secrets     []string `json:"secrets,omitempty"`
	Environment string   `json:"environment,omitempty"`
	// Allow lists the permissions of those steps, in the form of an Allowlist, and the entries of "generate.allow".
	Allow []string `json:"allow,omitempty"`
	// Credentials are those of the generating job.
	Credentials *credential.Spec `json:"credentials,omitempty" since:"11"`
}
