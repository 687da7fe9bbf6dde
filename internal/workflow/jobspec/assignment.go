package jobspec

import "path"

// Assignment is the workflow part of an attempt's work. Plan jobs have it, and so do the jobs that have a Spec.
type Assignment struct {
	// Off is true for a plan job that reads only narwhal.yml.
	Off bool `json:"off,omitempty"`
	// Secrets and VerifiedSecrets are the SecretNames and VerifiedSecretNames of a plan job's grant.
	Secrets         map[string]bool `json:"secrets,omitempty"`
	VerifiedSecrets map[string]bool `json:"verified_secrets,omitempty"`

	// State and Needs are set for a job of a workflow, and for a follow-up plan job. Needs has all jobs that it depends
	// on directly, in the order in which they ended. A follow-up plan job also gets indirect ones, for the condition.
	State  States   `json:"state,omitempty"`
	Needs  []Result `json:"needs,omitempty"`
	OwnRef RefRule  `json:"own_ref,omitzero"`
	// Placeholder is the job that a follow-up plan job replaces.
	Placeholder *Spec `json:"placeholder,omitempty"`
	// Numbering is set for the first plan job.
	Numbering *Numbering `json:"numbering,omitempty"`
	// OldWorkers tells a plan job that a worker cannot fetch the forge's merge commit.
	OldWorkers bool `json:"old_workers,omitempty"`

	Run     Run            `json:"run,omitzero"`
	Runners Runners        `json:"runners,omitzero"`
	Actions ActionSettings `json:"actions,omitzero"`
	Skip    SkipList       `json:"skip,omitempty"`
}

// RefRule limits the commit that a checkout step gets if it names the build's own branch or tag. The zero value allows
// the ref's current commit, as the action does.
type RefRule struct {
	// Fixed allows only the build's commit, or the last of Commits that is on the ref. A rollback would otherwise deploy
	// the commit that it is meant to replace.
	Fixed bool `json:"fixed,omitempty"`
	// Earlier, with Fixed, takes the place of the build's commit. The job got it when it last passed. Commits then has
	// only those that were created since.
	Earlier string `json:"earlier,omitempty"`
	// Guarded also allows the commits that the build has created. It excludes other pushes, which are untested. With
	// Fixed, it applies once a step has created a commit, and does not allow that one.
	Guarded bool `json:"guarded,omitempty"`
	// Commits has those that the job and its dependencies have created with git.
	Commits []string `json:"commits,omitempty"`
	// AfterRollbackCommit is true if a needed job has created a commit during a rollback. Commits does not have it.
	AfterRollbackCommit bool `json:"after_rollback_commit,omitempty"`
	// Standalone is true if the job depends on no other that could have pushed. It needs Guarded.
	Standalone bool `json:"standalone,omitempty"`
	// Repeated is true if the job may have run before, so that its own steps may have moved the ref.
	Repeated bool `json:"repeated,omitempty"`
}

// IgnoresHead reports whether the build's commit takes the place of the ref's current one when the job starts. Otherwise
// the build may have moved the ref, and its commit would be outdated. The times of its jobs cannot exclude that,
// because a webhook can be late.
func (r RefRule) IgnoresHead() bool {
	return r.Fixed || r.Standalone && len(r.Commits) == 0
}

// SeveralCommits is the RefRule.Earlier of a job whose steps got different commits. A rollback cannot repeat that,
// because its conditions may select other steps.
const SeveralCommits = "several"

// Refused is a value of fsm.Outcome.CheckedOut. It means that a checkout step failed because of
// RefRule.AfterRollbackCommit.
const Refused = "refused"

// MaxCommits limits the commits that one job reports as its own.
const MaxCommits = 8

// SkipList holds the patterns of the setting skip-workflows.
type SkipList []string

// Reason returns why no event starts the workflow in a file, or "" if the list does not name it.
func (l SkipList) Reason(file string) string {
	for _, pattern := range l {
		if ok, _ := path.Match(pattern, path.Base(file)); ok {
			return file + ": the setting skip-workflows turns it off"
		}
	}
	return ""
}

// Result is the end of a job that another one needs.
type Result struct {
	Key     string            `json:"key"`    // Spec.Key
	Result  string            `json:"result"` // success, failure, cancelled or skipped
	Outputs map[string]string `json:"outputs,omitempty"`
	// Indirect is true if the job is only a dependency of a dependency.
	Indirect bool `json:"indirect,omitempty"`
}
