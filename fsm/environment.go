package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// ErrUnknownEnvironment is returned when the repository has no such environment.
var ErrUnknownEnvironment = errors.New("no such environment")

// Limits on environments.
const (
	maxEnvironments = 100 // of a repository
	maxDeployments  = 100 // of an environment
	maxApprovers    = 50
	maxApproverLen  = 255
)

// Environment is a target of a repository's deployments. A job selects it by name, and then gets its secrets.
type Environment struct {
	Name        string       `json:"name"`
	Restriction *Restriction `json:"restriction,omitempty"` // nil admits all builds except those of forks
	// Approvers lists the approvers, as ParseApprovers returns them. If it is not empty, each job needs one
	// approval.
	Approvers []string  `json:"approvers,omitempty"`
	By        string    `json:"by"` // the user who last changed the rules
	At        time.Time `json:"at"`
	// RequireRollback is true if the deployment of an older commit needs a rollback. Otherwise it gets a warning.
	RequireRollback bool `json:"require_rollback,omitempty"`
	// ForbidSelfApproval is true if users cannot approve their own commits and builds.
	ForbidSelfApproval bool `json:"forbid_self_approval,omitempty"`
	// StartsOnce is true if the environment was created at state version 12 or later. Otherwise, Job.StartsOnce applies
	// only to workflows.
	StartsOnce bool `json:"starts_once,omitempty"`

	// Current is the deployment that passed last, or nil.
	Current *Deployment `json:"current,omitempty"`
	// Jobs holds the deployment that passed last for each job and trigger, newest first. A preview does not replace that
	// of a merge.
	Jobs []*Deployment `json:"jobs,omitempty"`
	// Deployments holds the latest deployments, newest first.
	Deployments []*Deployment `json:"deployments,omitempty"`
}

// Deployment records a job that ran in an environment. It does not depend on its build, which may have been archived
// or deleted.
type Deployment struct {
	Job        JobID     `json:"job"`
	JobName    string    `json:"job_name"`
	SHA        string    `json:"sha"`
	Ref        string    `json:"ref"`
	Verified   bool      `json:"verified,omitempty"` // git confirmed that SHA is on Ref
	Event      Event     `json:"event"`              // Build.TrustedEvent
	Message    string    `json:"message,omitempty"`  // of the commit
	Author     string    `json:"author,omitempty"`   // of the commit
	StartedBy  string    `json:"started_by,omitempty"`
	ApprovedBy string    `json:"approved_by,omitempty"`
	URL        string    `json:"url,omitempty"`
	Status     Status    `json:"status"` // Running, the job's final status, or Skipped if it passed without a step
	StartedAt  time.Time `json:"started_at"`
	EndedAt    time.Time `json:"ended_at,omitzero"`

	Comment string `json:"comment,omitempty"` // Job.Comment
	// RollbackFrom is the newer commit that a rollback replaced, and RollbackBy the user who requested that.
	RollbackFrom string `json:"rollback_from,omitempty"`
	RollbackBy   string `json:"rollback_by,omitempty"`
	// Warning is set if the job deployed an older commit without a rollback, or was stopped for that reason.
	Warning string `json:"warning,omitempty"`
	// History and HeadAt are those of the build. An ended deployment has a History only while it is current.
	History *CommitHistory `json:"history,omitempty"`
	HeadAt  BuildID        `json:"head_at,omitempty"`
	// Run is set if the build follows a workflow_run.
	Run *activity.Run `json:"run,omitempty"`

	Of     string       `json:"of,omitempty"`     // the job's matrix
	Source *buildSource `json:"source,omitempty"` // of the build
	// UsedBuild is true if the job, or an earlier link of its chain of runs, has checked out the commit of its own build.
	UsedBuild bool `json:"used_build,omitempty"`
	// Preview is true if the job is of a pull request that was not merged.
	Preview bool `json:"preview,omitempty"`
	// Began is when the job was requested, and RolledBack when the last rollback of its service was.
	Began      moment `json:"began,omitzero"`
	RolledBack moment `json:"rolled_back,omitzero"`
}

// Environment returns the name of the job's environment, or "".
func (j *Job) Environment() string {
	if j.Spec == nil {
		return ""
	}
	return j.Spec.Environment
}

// RequiresApproval reports whether the job waits for an approval before it is queued.
func (j *Job) RequiresApproval() bool {
	return j.Spec != nil && j.Spec.When.Manual || j.NeedsApprover || j.Interrupted
}

// SupportsEnvironments reports whether the state version has environments and restricted secrets.
func (s *State) SupportsEnvironments() bool { return s.version >= stateversion.Trust }

// Environment looks up an environment.
func (s *State) Environment(repo, name string) (*Environment, bool) {
	return s.policy().environment(repo, name)
}

func (p policy) environment(repo, name string) (*Environment, bool) {
	if name == "" {
		return nil, false
	}
	r, ok := p.repos.Get(nameKey(repo))
	if !ok {
		return nil, false
	}
	i, found := r.findEnvironment(name)
	if !found {
		return nil, false
	}
	return r.Environments[i], true
}

// findEnvironment returns the position that an environment has, or would have, in r.Environments.
func (r *Repo) findEnvironment(name string) (i int, found bool) {
	return slices.BinarySearchFunc(r.Environments, name, func(e *Environment, name string) int {
		return strings.Compare(e.Name, name)
	})
}

// ParseApprovers validates a list of approvers and removes duplicates. Each is the name of a token, PROVIDER:NAME,
// id:PROVIDER:ID or group:PROVIDER:NAME.
func ParseApprovers(approvers []string) ([]string, error) {
	if len(approvers) > maxApprovers {
		return nil, fmt.Errorf("approvers: got %d; the limit is %d", len(approvers), maxApprovers)
	}
	var parsed []string
	for _, a := range approvers {
		a = strings.TrimSpace(a)
		parts := strings.SplitN(a, ":", 3)
		lacksProvider := len(parts) == 2 && (parts[0] == "group" || parts[0] == "id")
		if slices.Contains(parts, "") || lacksProvider || len(a) > maxApproverLen || !printable(a) {
			return nil, fmt.Errorf("approvers: invalid entry %.80q: use a person such as github:alice, "+
				"a group such as group:okta:deployers, or the name of a token", a)
		}
		if !slices.Contains(parsed, a) {
			parsed = append(parsed, a)
		}
	}
	return parsed, nil
}

// SetEnvironment creates an environment or replaces its rules. It fails with ErrUnknownRepo. It also fixes the
// repository's clone URL, as AddRepo does.
type SetEnvironment struct {
	Repo        string       `json:"repo"`
	Name        string       `json:"name"`
	Restriction *Restriction `json:"restriction,omitempty"`
	Approvers   []string     `json:"approvers,omitempty"`
	By          string       `json:"by"`
	// A nil setting keeps its value. From state version 11, a new environment requires rollbacks.
	RequireRollback    *bool `json:"require_rollback,omitempty" since:"11"`
	ForbidSelfApproval *bool `json:"forbid_self_approval,omitempty" since:"11"`
}

// RemoveEnvironment deletes an environment with its secrets and deployments. It is not an error if it does not exist.
type RemoveEnvironment struct {
	Repo string `json:"repo"`
	Name string `json:"name"`
	By   string `json:"by"`
}
