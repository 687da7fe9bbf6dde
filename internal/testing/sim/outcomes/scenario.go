package outcomes

// scenario is one test input. Its YAML form is the file to which a failure shrinks. The zero value of each field must be
// the simplest choice, because shrinking clears fields.
type scenario struct {
	Pipelines  []pipelineDef `yaml:"pipelines"`            // of appRepo
	Downstream []pipelineDef `yaml:"downstream,omitempty"` // of downstreamRepo; one job by default
	Engine     bool          `yaml:"engine,omitempty"`     // both repositories are granted the capability engine
	Events     []event       `yaml:"events"`
}

// byRepo returns the pipelines of each repository.
func (s *scenario) byRepo() map[string][]pipelineDef {
	all := map[string][]pipelineDef{appRepo: s.Pipelines, downstreamRepo: s.Downstream}
	if s.Downstream == nil {
		all[downstreamRepo] = []pipelineDef{{Jobs: []jobDef{{Name: "build"}}}}
	}
	return all
}

// The repositories. Trigger jobs of the first start builds of the second.
const (
	appRepo        = "acme/app"
	downstreamRepo = "acme/downstream"
)

// The environments of both repositories. A job can also name one that does not exist.
const (
	staging    = "staging"
	production = "production" // has approvers
	legacy     = "legacy"     // does not require a rollback
)

// pipelineDef describes narwhal.yml or, if it has a name, a file in .narwhal/.
type pipelineDef struct {
	Name     string      `yaml:"name,omitempty"`
	When     []condition `yaml:"when,omitempty,flow"`
	Group    *groupDef   `yaml:"group,omitempty,flow"`
	Schedule bool        `yaml:"schedule,omitempty"` // hourly, with the input set
	Included int         `yaml:"included,omitempty"` // this many jobs come from an included file
	Jobs     []jobDef    `yaml:"jobs"`
}

type jobDef struct {
	Name    string      `yaml:"name"`
	Needs   []needDef   `yaml:"needs,omitempty,flow"`
	When    []condition `yaml:"when,omitempty,flow"`
	Step    []condition `yaml:"step,omitempty,flow"` // the "when" of the job's only step
	If      *ifDef      `yaml:"if,omitempty,flow"`
	StepIf  *ifDef      `yaml:"step_if,omitempty,flow"` // only its parts that describe the build
	Extends bool        `yaml:"extends,omitempty"`      // its keys come from a template

	Matrix   int  `yaml:"matrix,omitempty"`   // the number of values
	Adjusted bool `yaml:"adjusted,omitempty"` // the matrix excludes its first value, and includes the value 9
	Parallel int  `yaml:"parallel,omitempty"`
	FailFast bool `yaml:"fail_fast,omitempty"`

	Reads    string   `yaml:"reads,omitempty"`   // the need whose outputs it refers to
	Dynamic  bool     `yaml:"dynamic,omitempty"` // its matrix is the output "list"
	Generate []jobDef `yaml:"generate,omitempty"`

	Blocking     bool   `yaml:"blocking,omitempty"`
	Auxiliary    bool   `yaml:"auxiliary,omitempty"`
	AllowFailure bool   `yaml:"allow_failure,omitempty"`
	Retry        string `yaml:"retry,omitempty"`         // one retry: retryAny, or only after exitTemporary
	FailOnLoss   bool   `yaml:"fail_on_loss,omitempty"`  // on_node_loss: fail
	RerunOnLoss  bool   `yaml:"rerun_on_loss,omitempty"` // on_node_loss: rerun, unless FailOnLoss is set
	Reuse        string `yaml:"reuse,omitempty"`         // the directory that it reads

	Environment string    `yaml:"environment,omitempty"`
	Group       *groupDef `yaml:"group,omitempty,flow"`
	Trigger     bool      `yaml:"trigger,omitempty"`
	Wait        bool      `yaml:"wait,omitempty"`
}

const (
	retryAny = "any"
	absent   = "absent" // a job that no file has
)

type needDef struct {
	Job      string `yaml:"job"` // JOB, PIPELINE/JOB or PIPELINE/*
	Optional bool   `yaml:"optional,omitempty"`
}

// condition is one entry of a "when".
type condition struct {
	Event  string `yaml:"event,omitempty"`
	Branch string `yaml:"branch,omitempty"`
	Tag    bool   `yaml:"tag,omitempty"`    // any tag
	Path   string `yaml:"path,omitempty"`   // a directory
	Input  bool   `yaml:"input,omitempty"`  // the build's input is set
	Flag   bool   `yaml:"flag,omitempty"`   // the output "flag" of jobDef.Reads is true
	Status string `yaml:"status,omitempty"` // onFailure, always, or empty for success
	Manual bool   `yaml:"manual,omitempty"`

	activityDef `yaml:",inline"`
}

const (
	onFailure = "failure"
	always    = "always"
)

type groupDef struct {
	Name   string `yaml:"name,omitempty"`    // both repositories share it
	PerRef bool   `yaml:"per_ref,omitempty"` // the name includes the repository and the ref
	Two    bool   `yaml:"two,omitempty"`     // it is another group, with the limit 2
	Cancel bool   `yaml:"cancel,omitempty"`

	PerEvent bool `yaml:"per_event,omitempty"` // the name includes the event; only for workflows
}

// event is an action of a user, a forge, the clock or a job. An event whose build or job does not exist has no effect.
type event struct {
	Do string `yaml:"do"`

	// Ref is a branch, or the number of a pull request. Empty means main.
	Ref        string `yaml:"ref,omitempty"`
	Downstream bool   `yaml:"downstream,omitempty"` // it is a ref of downstreamRepo
	Back       int    `yaml:"back,omitempty"`       // a push first drops this many commits; a tag names that ancestor
	Touch      string `yaml:"touch,omitempty"`      // the directories that a new commit changes, one letter each
	Edit       string `yaml:"edit,omitempty"`       // what else it changes
	Missed     bool   `yaml:"missed,omitempty"`     // no webhook reports the push
	CatchUp    bool   `yaml:"catch_up,omitempty"`   // catch-up reports the pull request, instead of a webhook

	Event    string `yaml:"event,omitempty"`    // start --event
	Workflow string `yaml:"workflow,omitempty"` // start --workflow, without the file's extension
	Input    bool   `yaml:"input,omitempty"`
	Rollback bool   `yaml:"rollback,omitempty"`

	Survive bool `yaml:"survive,omitempty"` // the running attempts survive a restore
	Overdue bool `yaml:"overdue,omitempty"` // the cluster is down until the next hour

	Build int    `yaml:"build,omitempty"`
	Job   string `yaml:"job,omitempty"` // empty for the whole build
	Exit  string `yaml:"exit,omitempty"`
	Flag  bool   `yaml:"flag,omitempty"`  // the job's output "flag"; or the label or comment is a wanted one
	Count int    `yaml:"count,omitempty"` // the length of its output "list"

	ShortLog bool `yaml:"short_log,omitempty"` // the job's log lacks bytes and has one copy, which changes no outcome

	generated string // the file that the job writes; check sets it
}

// The values of event.Do.
const (
	doPush        = "push"
	doPullRequest = "pull_request"
	doTag         = "tag"
	doMergeGroup  = "merge_group" // a pull request enters GitHub's merge queue
	doQueuePush   = "queue_push"  // the webhook for the push of the queue's newest branch arrives
	doLabel       = "label"       // of a pull request
	doComment     = "issue_comment"
	doRelease     = "release"
	doTick        = "tick" // the clock reaches the next due time of the schedules
	doStart       = "start"
	doFinish      = "finish"
	doApprove     = "approve"
	doReject      = "reject"
	doCancel      = "cancel"
	doRetry       = "retry"
	doRetryFailed = "retry_failed"
	doRestore     = "restore"    // of the current state; the same as a recovery
	doTryBackup   = "try_backup" // a copy of the cluster is restored to the state of event.Back events ago
)

// The values of event.Edit. The last two are reversed by the next commit that has the same value.
const (
	editSkipCI     = "skip_ci"
	editBreak      = "break"      // the pipeline is invalid in this commit
	editUnschedule = "unschedule" // the schedule is removed
	editWiden      = "widen"      // each parallel job gets one more copy
)

// The values of event.Exit. Empty means that the job's steps pass.
const (
	exitFail      = "fail"
	exitTemporary = "temporary" // it fails with the code 75
	exitError     = "error"     // it cannot run because of its configuration
	exitLost      = "lost"      // its node is lost
	exitUnstarted = "unstarted" // its node shuts down before its first step
	exitDrained   = "drained"   // its node reaches a drain's deadline
	exitShortage  = "shortage"  // its node runs out of memory
	exitStopped   = "stopped"   // its node has stopped it on request
	exitBadFile   = "bad_file"  // it passes, but generates an invalid file
)

func (e *event) repo() string {
	if e.Downstream {
		return downstreamRepo
	}
	return appRepo
}
