package outcomes

import (
	"slices"
	"strings"
)

// propertyScenario is one input of the property test. As in scenario, the zero value of each field is the simplest
// choice. Every combination of values is valid.
type propertyScenario struct {
	Workflows   bool            `yaml:"workflows,omitempty"` // the jobs are in workflows, and not in narwhal.yml
	JobStatuses bool            `yaml:"job_statuses,omitempty"`
	Jobs        []propertyJob   `yaml:"jobs"`
	Events      []propertyEvent `yaml:"events"`
}

// propertyJob describes what the author of a job wants, in neither syntax.
type propertyJob struct {
	// Name is a role, and then optionally "-" and the directory of a service. A renamed job keeps it in the scenario.
	Name     string   `yaml:"name"`
	For      string   `yaml:"for,omitempty"`    // the events; see events
	Filter   bool     `yaml:"filter,omitempty"` // it has a path filter for its directory
	Needs    []string `yaml:"needs,omitempty,flow"`
	Optional bool     `yaml:"optional,omitempty"` // the needs are optional; only in narwhal.yml
	If       string   `yaml:"if,omitempty"`
	Gate     string   `yaml:"gate,omitempty"`    // what needs an approval; in a workflow, always the environment
	Matrix   bool     `yaml:"matrix,omitempty"`  // it has two combinations
	Partial  bool     `yaml:"partial,omitempty"` // only schedules run the second; only in narwhal.yml
	Group    bool     `yaml:"group,omitempty"`
	Cancel   bool     `yaml:"cancel,omitempty"`  // the group cancels older jobs
	Trigger  bool     `yaml:"trigger,omitempty"` // downstreamRepo deploys for it; only in narwhal.yml
	NoWait   bool     `yaml:"no_wait,omitempty"` // the trigger does not wait
	Slow     bool     `yaml:"slow,omitempty"`    // its condition skips the push of a quick commit
	Strict   bool     `yaml:"strict,omitempty"`  // its condition also tests that each dependency has passed
	// Selected means that an output of the job with roleDetect, which it must need, skips it unless the commit changes its
	// directory. If it has a matrix, the output removes only the second combination.
	Selected bool `yaml:"selected,omitempty"`
	Secret   bool `yaml:"secret,omitempty"` // it has a secret, and deploys without an environment
	Late     bool `yaml:"late,omitempty"`   // it is in no file until a commit adds it

	skipsPush   bool // its condition is false for its revision
	skipsSecond bool // its matrix lacks the second combination in its revision
}

// The roles with an effect. The command of any other job only passes or fails.
const (
	roleTest    = "test"    // fails if its directory is broken
	roleDeploy  = "deploy"  // writes its directory to production
	roleSmoke   = "smoke"   // fails if its commit has BreakSmoke
	rolePreview = "preview" // creates a pull request's preview
	roleCleanup = "cleanup" // removes it
	roleDetect  = "detect"  // its outputs say whether the commit changes its directory
	roleExtra   = "extra"   // is in no file until a commit adds it
)

// The values of propertyJob.For. Empty means pushes, tags, pull requests, schedules and manual builds.
const (
	forChanges  = "changes"  // pushes and pull requests
	forBranches = "branches" // pushes to main and dev
	forPushes   = "pushes"   // pushes to any branch
	forMain     = "main"     // pushes to main
	forTags     = "tags"     // the tags of its service
	forSchedule = "schedule"
	forPulls    = "pulls"
	forLabel    = "label"   // pull requests with labelReady
	forNoHold   = "no_hold" // pull requests without labelHold
	forClosed   = "closed"
	forRun      = "run" // a passed run of its service's tests on main, through workflow_run
)

const (
	labelReady = "ready"
	labelHold  = "hold"
	labelOther = "bug" // no file names it
)

// The values of propertyJob.Gate.
const (
	gateJob         = "job"
	gateBlocking    = "blocking" // the job, and the commit cannot pass without it
	gateStep        = "step"
	gateEnvironment = "environment"
)

// The values of propertyJob.If.
const (
	ifAlways       = "always()"
	ifFailure      = "failure()"
	ifCanceled     = "cancelled()"
	ifNotCanceled  = "!cancelled()"
	ifNoProblem    = "!failure() && !cancelled()"
	ifNoFailedNeed = "!cancelled() && !contains(needs.*.result, 'failure')" // only in workflows
)

// propertyEvent is an action of a user, the clock or a command. If it is not possible, it has no effect.
type propertyEvent struct {
	Do string `yaml:"do"`
	ID int    `yaml:"id,omitempty"` // names the builds that it creates

	Ref     string `yaml:"ref,omitempty"`     // a branch, or the number of a pull request; main or 1 by default
	From    string `yaml:"from,omitempty"`    // the ref moves forward to this one, and gets no new commit
	Touch   string `yaml:"touch,omitempty"`   // the directories that the commit changes, or the service of a tag
	Break   bool   `yaml:"break,omitempty"`   // their tests fail until they change again
	Rename  string `yaml:"rename,omitempty"`  // the job that the commit renames
	Remove  string `yaml:"remove,omitempty"`  // the job that it removes
	Add     bool   `yaml:"add,omitempty"`     // it adds the job with roleExtra, and the late ones
	Quick   bool   `yaml:"quick,omitempty"`   // its message has quickMark
	Invalid bool   `yaml:"invalid,omitempty"` // its CI files have a syntax error, which the next commit corrects
	Back    int    `yaml:"back,omitempty"`    // a tag names this ancestor of main, or a branch starts there or merges it
	Merge   bool   `yaml:"merge,omitempty"`   // the commit of an existing branch only merges main
	Label   string `yaml:"label,omitempty"`   // is added or removed; labelOther by default

	BreakSmoke bool `yaml:"break_smoke,omitempty"` // the smoke tests of the commit fail

	Of       int    `yaml:"of,omitempty"`   // the ID of the build's event; by default the newest build that fits
	Job      string `yaml:"job,omitempty"`  // as jobKey prints it
	Exit     string `yaml:"exit,omitempty"` // exitFail for a flaky failure, or exitLost
	Rollback bool   `yaml:"rollback,omitempty"`
	Run      bool   `yaml:"run,omitempty"` // a retry or a cancellation is for the workflow of Job
}

// More values of propertyEvent.Do. With doRun, commands end until none is running.
const (
	doClose   = "close"   // a pull request
	doDelete  = "delete"  // the branch Ref, or else the newest tag
	doArchive = "archive" // all finished builds but one
)

func (j *propertyJob) role() string {
	role, _, _ := strings.Cut(j.Name, "-")
	return role
}

func (j *propertyJob) dir() string {
	_, dir, _ := strings.Cut(j.Name, "-")
	return dir
}

func (j *propertyJob) detector() string { return roleDetect + "-" + j.dir() }

// events returns For, or the default of the job's role.
func (j *propertyJob) events() string {
	if j.For != "" {
		return j.For
	}
	return map[string]string{roleDeploy: forMain, rolePreview: forPulls, roleCleanup: forClosed}[j.role()]
}

// isFor reports whether the author wants the job for a push to a branch or tag.
func (j *propertyJob) isFor(r ref) bool {
	switch j.events() {
	case "":
		return true
	case forChanges:
		return !r.isTag()
	case forBranches:
		return r.name == mainRef || r.branch() == "dev"
	case forPushes:
		return r.branch() != ""
	case forMain:
		return r.name == mainRef
	case forTags:
		return strings.HasPrefix(r.name, "refs/tags/"+j.dir())
	}
	return false
}

// isHandler reports whether the job runs only after another has not passed.
func (j *propertyJob) isHandler() bool { return j.If == ifFailure || j.If == ifCanceled }

// workflow returns the name of the job's workflow. Path filters and the actions of pull requests apply to a whole file.
func (j *propertyJob) workflow() string {
	switch j.events() {
	case forClosed:
		return forClosed
	case forLabel, forNoHold:
		return forLabel
	case forRun:
		return "cd" + j.dir()
	}
	return "ci" + j.dir()
}

// propertyJobs holds the jobs of one commit.
type propertyJobs []propertyJob

func (all propertyJobs) find(name string) *propertyJob {
	if i := slices.IndexFunc(all, func(j propertyJob) bool { return j.Name == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// anyUpstream reports whether match is true for j, or for a job that it needs directly or indirectly.
func (all propertyJobs) anyUpstream(j *propertyJob, match func(*propertyJob) bool) bool {
	return match(j) || slices.ContainsFunc(j.Needs, func(name string) bool { return all.anyUpstream(all.find(name), match) })
}

// jobsOf returns the jobs of a revision, without the settings that the syntax does not have.
func (s *propertyScenario) jobsOf(r *revision) (all propertyJobs) {
	for _, j := range s.Jobs {
		if slices.Contains(r.removed, j.Name) || (j.Late || j.role() == roleExtra) && !r.hasExtra {
			continue
		}

		j.Needs = slices.DeleteFunc(slices.Clone(j.Needs), func(name string) bool {
			need := all.find(name)
			return need == nil || s.Workflows && need.workflow() != j.workflow()
		})
		j.Trigger = j.Trigger && !s.Workflows
		j.Selected = j.Selected && slices.Contains(j.Needs, j.detector())
		isUnselected := j.Selected && !strings.Contains(r.touched, j.dir())
		j.skipsPush = j.Slow && r.isQuick || isUnselected && !j.Matrix
		j.skipsSecond = isUnselected && j.Matrix
		j.NoWait = j.NoWait && j.Trigger
		j.Partial = j.Partial && j.Matrix && !j.Selected && !s.Workflows

		switch {
		case len(j.Needs) == 0 && !j.isHandler():
			j.If = ""
		case j.If == ifNoFailedNeed && !s.Workflows:
			j.If = ifNoProblem
		}

		switch {
		case j.Gate != "" && s.Workflows:
			j.Gate = gateEnvironment
		case j.Gate == gateStep && j.Trigger:
			j.Gate = gateJob
		}

		if s.Workflows {
			j.Filter = slices.ContainsFunc(s.Jobs, func(o propertyJob) bool { return o.Filter && o.workflow() == j.workflow() })
		}
		all = append(all, j)
	}
	return all
}

// jobKey identifies a job or a combination of its matrix, whichever name and syntax it has in a commit.
type jobKey struct{ name, combination string }

// keyOf reads a name that narwhal shows, such as "cia/test-a_x (2)".
func keyOf(shown string) jobKey {
	name, combination, _ := strings.Cut(shown[strings.LastIndex(shown, "/")+1:], " (")
	name, _, _ = strings.Cut(strings.TrimSpace(name), renamedSuffix)
	if strings.IndexAny(combination, "12") != 0 {
		return jobKey{name: name}
	}
	return jobKey{name, combination[:1]}
}

func (k jobKey) String() string { return strings.TrimSpace(k.name + " " + k.combination) }
