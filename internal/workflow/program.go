package workflow

import "github.com/codepr/narwhal/internal/workflow/expr"

// Program is the part of a job that the supervisor evaluates. It is the same for all jobs of a matrix. Its JSON form is
// jobspec.Spec.Program, which is replicated state: add fields, but do not rename them.
type Program struct {
	File string `json:"file"` // the file that has the steps, for messages
	// Env and Defaults hold the workflow's value and then the job's, which overrides it.
	Env      []expr.Value `json:"env,omitempty"`
	Defaults []expr.Value `json:"defaults,omitempty"`
	Outputs  expr.Value   `json:"outputs,omitzero"`
	// EnvironmentURL is a template that may read the outputs of steps.
	EnvironmentURL string `json:"environment_url,omitempty"`
	// Secrets has an entry for each call of a reusable workflow that leads to the job, outermost first, except for calls
	// that inherit the secrets. Each is evaluated with the secrets context so far, and replaces it.
	Secrets []SecretMapping `json:"secrets,omitempty"`
	Needs   []Need          `json:"needs,omitempty"`
	Steps   []Step          `json:"steps"`
}

// SecretMapping is the "secrets" of a job that calls a reusable workflow.
type SecretMapping struct {
	Values expr.Value `json:"values,omitzero"`
	// Contexts holds the calling job's own contexts, such as matrix and inputs.
	Contexts expr.Value `json:"contexts,omitzero"`
}

// Need describes a member of the needs context.
type Need struct {
	ID string `json:"id"`
	// Key is the jobspec.Spec.Key of the needed job. The keys of the jobs that it calls start with it and a slash.
	Key string `json:"key,omitempty"`
	// Jobs and Outputs are set if the needed job calls a reusable workflow. Jobs is that workflow's jobs context, and
	// Outputs has the templates of its outputs. Inputs is its inputs context, if they read it.
	Jobs    []Need     `json:"jobs,omitempty"`
	Outputs expr.Value `json:"outputs,omitzero"`
	Inputs  expr.Value `json:"inputs,omitzero"`
}
