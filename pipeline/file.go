package pipeline

import (
	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// File is a parsed narwhal.yml that has passed every check that does not depend on a commit.
type File struct {
	// Name is the pipeline's display name, with references unexpanded. It may be empty.
	Name string
	// Inputs are in file order.
	Inputs []Input
	// Schedules holds the schedules of all branches.
	Schedules []Schedule
	// Warnings reports valid constructs that are probably mistakes, ordered by position.
	Warnings Errors
	// WantsPaths is true if the file uses when.path. Otherwise the caller need not compute Facts.Changed.
	WantsPaths bool
	// WantsEvent is true if the file has a condition or an expression, which may read github.event.
	WantsEvent bool

	files fileSet
	root  *yaml.Node // after includes and "extends"; nil for a directory
	top   topLevel
	jobs  []*jobDecl
	image string // the operator's default image

	resources Resources // the operator's default resources
	operator  operatorVariables
	generator *Generator // nil unless a job wrote the file

	subscriptions activity.Subscriptions

	// pipelines holds the files of a directory of pipelines, and pipeline is the name of such a file.
	pipelines []*File
	pipeline  string
}

// topLevel holds the top-level entries of a file.
type topLevel struct {
	name     *entry
	settings []entry
	inputs   *entry
	schedule *entry
	body     *entry // "steps" or "jobs"
}

// jobDecl is a job as declared in the file, before its matrix is expanded.
type jobDecl struct {
	name          string
	file          *File   // its pipeline, if it is in a directory of pipelines
	entry         entry   // for error positions
	settings      []entry // the job's own settings, without top-level defaults
	needs         []posString
	steps         entry
	allowFailure  *entry
	instances     []instance
	dynamicMatrix *yaml.Node // a matrix that refers to outputs; instances then has only a placeholder

	optionalNeeds []string // the entries of needs that may be skipped or absent
	parallel      int      // 0 without "parallel"
}

// instance is one of the jobs that a jobDecl expands to.
type instance struct {
	name        string
	values      map[string]string // a value for every matrix key; nil without a matrix
	combination map[string]string // only the keys that this combination sets
	shard       Shard
}

// Facts describes the commit that a file is planned for.
type Facts struct {
	Repo   string // such as "acme/api"
	Commit string // SHA
	Ref    string // such as "refs/heads/main"
	Branch string // the pushed branch, or empty
	Tag    string // the pushed tag, or empty
	Base   string // the target branch of a pull request, or empty
	Event  string // a value of when.event
	Fork   bool   // the commit comes from a fork of Repo
	// Manual is true if the build is a manual one although its user chose another Event.
	Manual bool
	// PullRequest is the pull request number, or empty.
	PullRequest string
	Build       string // the build number
	// Pipeline is the Schedule.Pipeline of the schedule that started the build.
	Pipeline string
	// FollowUp, if not nil, makes Plan return only the jobs to add to a running build.
	FollowUp *FollowUp
	// Inputs are the values supplied when the build was started.
	Inputs map[string]string
	// Changed lists the changed paths, slash-separated and relative to the repository root.
	Changed []string
	// ChangedKnown is false if Changed could not be computed. Every path then counts as changed.
	ChangedKnown bool
	// Pending holds the changes of earlier pushes for which a job has not passed, by the name of the job. The entry with
	// an empty name applies to the jobs that have none. An entry with the path of a workflow means that the branch keeps
	// the failure of one of its jobs, which a later push has skipped.
	Pending map[string]Changes
	// Expressions holds the contexts github, vars, secrets and needs. If it is nil, an "if" that depends on them skips
	// nothing.
	Expressions *jobspec.Facts

	Message        string // the first line of the commit message, or the title of the pull request
	Author         string
	SourceBranch   string // the branch that a pull request comes from, or else Branch
	DefaultBranch  string
	PreviousCommit string // the SHA that Ref pointed to before the push, or empty

	Action   string             // such as "labeled", if a webhook has named one
	Labels   []string           // of the pull request or the issue
	Activity *activity.Activity // nil unless the build runs only the jobs that ask for its event
}

// variables returns the built-in variables that are known at plan time.
func (f Facts) variables() map[string]string {
	return map[string]string{
		"CI": "true", "NARWHAL": "true",
		"NARWHAL_REPO": f.Repo, "NARWHAL_COMMIT": f.Commit, "NARWHAL_REF": f.Ref, "NARWHAL_BRANCH": f.Branch,
		"NARWHAL_TAG": f.Tag, "NARWHAL_EVENT": f.Event, "NARWHAL_BUILD": f.Build,
		"NARWHAL_PULL_REQUEST": f.PullRequest, "NARWHAL_BASE": f.Base,
	}
}

// targetBranch returns the branch that when.branch is matched against. It is empty for a tag.
func (f Facts) targetBranch() string {
	if f.Event == eventPullRequest {
		return f.Base
	}
	if f.Activity != nil && f.Activity.Run != nil {
		return f.Activity.Run.Branch
	}
	return f.Branch
}

const (
	eventPullRequest = "pull_request"
	eventManual      = "manual"
	eventSchedule    = "schedule"
)

var eventNames = []string{
	"push", "tag", eventPullRequest, eventManual, eventSchedule,
	activity.Release, activity.IssueComment, activity.Issues, activity.WorkflowRun,
}
