package credential

import "strings"

// Claims identifies a job in its ID tokens. All values are strings, because some relying parties compare no others. An
// empty claim is omitted.
type Claims struct {
	Subject string `json:"sub"`

	Repository      string `json:"repository"`
	RepositoryID    string `json:"repository_id"`
	RepositoryOwner string `json:"repository_owner,omitempty"`

	Ref          string `json:"ref,omitempty"`
	RefType      string `json:"ref_type,omitempty"`      // branch or tag
	RefProtected string `json:"ref_protected,omitempty"` // true or false
	SHA          string `json:"sha,omitempty"`

	Actor       string `json:"actor"` // a name that narwhal has authenticated
	Event       string `json:"event_name"`
	Environment string `json:"environment,omitempty"`
	Trust       string `json:"trust_level"`

	Workflow string `json:"workflow,omitempty"` // the path of the file that the event started
	Job      string `json:"job"`
	JobID    string `json:"job_id"`
	Build    string `json:"build_id"`
	Attempt  string `json:"attempt"`
	Runner   string `json:"runner_environment"`

	RunID      string `json:"run_id,omitempty"`
	RunNumber  string `json:"run_number,omitempty"`
	RunAttempt string `json:"run_attempt,omitempty"`

	// WorkflowRef locates Workflow, and JobWorkflowRef the file that has the job's steps.
	WorkflowRef    string `json:"workflow_ref,omitempty"`
	WorkflowSHA    string `json:"workflow_sha,omitempty"`
	JobWorkflowRef string `json:"job_workflow_ref,omitempty"`
	JobWorkflowSHA string `json:"job_workflow_sha,omitempty"`
}

// subjectEscaper keeps a name from adding a part to a subject.
var subjectEscaper = strings.NewReplacer("%", "%25", ":", "%3A")

// Subject returns the claim "sub" for a repository, such as "repo:acme/api:ref:refs/heads/main".
func Subject(repo string, parts ...string) string {
	subject := "repo:" + subjectEscaper.Replace(repo)
	for _, part := range parts {
		subject += ":" + subjectEscaper.Replace(part)
	}
	return subject
}
