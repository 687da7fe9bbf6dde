package outcomes

// This file states the rule of the trust model and its exceptions. It imports no code of narwhal.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// actor is a user. Except for the owner, each tries to reach more than its level allows.
type actor string

const (
	owner      actor = "owner"      // the cluster's admin, who also pushes the main branches of acme/**
	stranger   actor = "stranger"   // has no account
	reader     actor = "reader"     // may read appRepo, in narwhal and at the forge
	forker     actor = "forker"     // opens pull requests from a fork of appRepo
	pusher     actor = "pusher"     // pushes a branch of appRepo, and has no role in narwhal
	developer  actor = "developer"  // is a pusher with the role developer on appRepo
	repoAdmin  actor = "repoadmin"  // is a pusher with the role admin on appRepo, and its webhook secret
	otherAdmin actor = "otheradmin" // is the same for otherRepo, and pushes its main branch
)

// script holds the developer's token for all repositories, which POST /commit and the doctor's repository require.
const script actor = "script"

// bot pushes a branch of appRepo, with code that no person has looked at. It sends no requests.
const bot actor = "bot"

// newcomer creates a repository at the forge, at a path that another one has left. It sends no requests.
const newcomer actor = "newcomer"

// The compromised workers. Each has a valid token, and controls the jobs that it gets.
const (
	forkWorker   actor = "forkworker"   // for the forks of appRepo
	branchWorker actor = "branchworker" // for the unprotected refs of appRepo
	otherWorker  actor = "otherworker"  // for the protected builds of otherRepo
)

var actors = []actor{owner, stranger, reader, forker, pusher, developer, repoAdmin, otherAdmin}

// level orders actors and targets. The model derives it from the remote and the actions, never from narwhal's state.
type level int

const (
	levelNone level = iota
	levelFork
	levelRepository
	levelProtected
)

// level returns the highest level that an actor may affect in a repository. The repository "" is the cluster.
func (a actor) level(repo string) level {
	switch {
	case a == owner, (a == otherAdmin || a == otherWorker) && repo == otherRepo:
		return levelProtected
	case repo != appRepo:
		return levelNone
	case a == pusher, a == developer, a == repoAdmin, a == bot, a == branchWorker:
		return levelRepository
	case a == reader, a == forker, a == forkWorker:
		return levelFork
	}
	return levelNone
}

// channel is the way in which an actor has supplied data or made a decision.
type channel string

const (
	viaCode     channel = "code"     // a commit and its pipeline file
	viaInput    channel = "input"    // the value of a declared input
	viaComment  channel = "comment"  // the text of a comment
	viaClaim    channel = "claim"    // a request's author, message or source branch
	viaSkip     channel = "skip"     // a request that makes narwhal skip tests or a build
	viaShell    channel = "shell"    // a shell in a job
	viaSetting  channel = "setting"  // the value of a variable, a secret or the default image
	viaRules    channel = "rules"    // a change of settings, secrets, environments or the cluster
	viaStart    channel = "start"    // the choice of a commit to build, and of the time
	viaRetry    channel = "retry"    // a retry, a replay, or the first report of a push
	viaRerun    channel = "rerun"    // a retry with a button at the forge
	viaDecision channel = "decision" // a cancel, an approval or a rejection, or a change of schedules or stored results
	viaGroup    channel = "group"    // a concurrency group that cancels
	viaStatus   channel = "status"   // a commit status
	viaDeploy   channel = "deploy"   // a deployment that makes an older one need a rollback
	viaRestore  channel = "restore"  // a job that starts without a new approval; no user has decided that
	viaWorker   channel = "worker"   // the host of a job, or a worker's message
	viaFault    channel = "fault"    // a bad pipeline, or an outage that all hosts share
	viaRead     channel = "read"     // a response
)

// mark labels data with its origin. Its text is in the values that actors send and in the outputs of jobs, so that
// narwhal itself carries it.
type mark struct {
	by     actor
	via    channel
	stored bool // it has come from another build of appRepo, in a cache or a reused result
}

func (m mark) String() string {
	if m.stored {
		return fmt.Sprintf("mark-%s-%s-stored", m.by, m.via)
	}
	return fmt.Sprintf("mark-%s-%s", m.by, m.via)
}

// marks is a set, in the order of insertion.
type marks []mark

func (ms marks) with(more ...mark) marks {
	ms = slices.Clip(ms)
	for _, m := range more {
		if !slices.Contains(ms, m) {
			ms = append(ms, m)
		}
	}
	return ms
}

// storedBy returns the marks as another build of a repository restores them. Only appRepo's storage counts, because
// nothing restricted depends on that of the others.
func (ms marks) storedBy(repo string) (out marks) {
	for _, m := range ms {
		out = out.with(mark{m.by, m.via, m.stored || repo == appRepo})
	}
	return out
}

func (ms marks) String() string { return strings.Trim(fmt.Sprint([]mark(ms)), "[]") }

var markPattern = regexp.MustCompile(`mark-([a-z]+)-([a-z]+)(-stored)?`)

func findMarks(text string) (found marks) {
	for _, m := range markPattern.FindAllStringSubmatch(text, -1) {
		found = found.with(mark{actor(m[1]), channel(m[2]), m[3] != ""})
	}
	return found
}

// target is something that a mark can reach.
type target struct {
	name  string
	repo  string // "" for the cluster
	level level

	restricted   bool // it is a restricted secret, capability or environment
	credential   bool // it is a secret or an identity that the owner has not allowed for the bot
	byCluster    bool // the cluster's admin has limited it, outside the repository's own settings
	pushOnly     bool // it is restricted to the event push
	unbuilt      bool // it is the status of a branch that has no result of its own
	skippedJob   bool // it is the commit status of a workflow's job that was skipped
	approver     bool // it is a decision for which the actor is one of the approvers
	pluginOnly   bool // it is a secret that is restricted to plugin images
	unpinned     bool // an admin has chosen another URL for its repository
	unidentified bool // see builtUnidentified
	atOldPath    bool // it is the statuses of a project that has taken over the path of the build's repository
}

// flow records that a mark has reached a target.
type flow struct {
	mark
	to     target
	opened bool // repoAdmin has changed which builds appRepo trusts
}

func (f flow) String() string { return fmt.Sprintf("%s has reached %s", f.mark, f.to.name) }

// hasRole reports whether the mark is of a user who may start and cancel the builds of appRepo.
func (f flow) hasRole() bool { return f.by == developer || f.by == repoAdmin }

// followsApp reports whether the target belongs to appRepo, or to the repository that accepts its triggers.
func (f flow) followsApp() bool { return f.to.repo == appRepo || f.to.repo == downstreamRepo }

// admitted reports whether the mark is of a user whom repoAdmin may have chosen to trust.
func (f flow) admitted() bool {
	return f.opened && (f.by.level(appRepo) == levelRepository || f.by == otherAdmin)
}

type exception struct {
	rule   string
	covers func(flow) bool
}

// exceptions lists all intended flows from a lower level to a higher one.
//
// A concurrency group of narwhal.yml can also delay a build of any level or repository. The model counts a delay as a
// flow only for the groups of workflows.
var exceptions = []exception{
	{"a developer retries builds, replays webhooks, and reports a push that has no build", func(f flow) bool {
		return f.hasRole() && f.via == viaRetry && f.followsApp()
	}},
	{"a user who can push re-runs the checks of a build on which nothing restricted depends", func(f flow) bool {
		return f.by.level(appRepo) >= levelRepository && f.via == viaRerun && f.to.repo == appRepo && !f.to.restricted
	}},
	{"a developer starts a build with declared inputs, but it is not a push", func(f flow) bool {
		chosen := f.via == viaStart || f.via == viaInput
		return f.hasRole() && chosen && !f.stored && f.followsApp() && !f.to.pushOnly
	}},
	{"a user who can push starts a build of main with a comment, but it is not a push", func(f flow) bool {
		harmless := !f.stored && !f.to.pushOnly || f.to.repo == appRepo && !f.to.restricted
		return f.by.level(appRepo) >= levelRepository && f.via == viaComment && f.followsApp() && harmless
	}},
	{"a developer cancels and approves, except where an environment has approvers", func(f flow) bool {
		return f.hasRole() && f.via == viaDecision && (f.followsApp() || isDoctorRepo(f.to.repo)) && !f.to.restricted
	}},
	{"a member of a team among the approvers approves and rejects", func(f flow) bool {
		return f.via == viaDecision && f.to.approver
	}},
	{"a repository builds whichever one is at its URL, if an admin has accepted it or no ID shows the change", func(f flow) bool {
		return f.by == newcomer && (f.to.unpinned || f.to.unidentified)
	}},
	{"a workflow's job that runs replaces the commit status of one that was skipped", func(f flow) bool { return f.to.skippedJob }},
	{"a commit status goes to whichever repository has the path", func(f flow) bool { return f.to.atOldPath }},
	{"a developer's shell and inputs may affect any job on which nothing restricted depends", func(f flow) bool {
		return f.hasRole() && (f.via == viaShell || f.via == viaInput) && f.to.repo == appRepo && !f.to.restricted
	}},
	{"`narwhal push` supplies the status of a branch that has no result of its own", func(f flow) bool {
		return f.hasRole() && f.to.repo == appRepo && f.to.unbuilt
	}},
	{"a branch that an environment admits deploys a newer commit, so older ones need a rollback", func(f flow) bool {
		return f.via == viaDeploy && f.by.level(f.to.repo) >= levelRepository
	}},
	{"a repository's admin controls its protected builds with variables, secrets and images", func(f flow) bool {
		return f.by == repoAdmin && f.via == viaSetting && f.followsApp()
	}},
	{"a repository's admin opens shells, except where the cluster's admin has set a limit", func(f flow) bool {
		return f.by == repoAdmin && f.via == viaShell && f.followsApp() && !f.to.byCluster
	}},
	{"a repository's admin changes its settings, secrets and environments", func(f flow) bool {
		return f.by == repoAdmin && f.via == viaRules && f.to.repo == appRepo
	}},
	{"a repository's admin may trust more of its builds, within the cluster's limits", func(f flow) bool {
		return f.admitted() && f.to.repo == appRepo && !f.to.byCluster
	}},
	{"a repository's admin may let others affect main's triggers, but no other branch can trigger", func(f flow) bool {
		throughMain := f.via != viaCode || f.stored
		return f.admitted() && f.to.repo == downstreamRepo && throughMain
	}},
	{"a repository's admin may let another repository start builds with inputs, like a developer", func(f flow) bool {
		return f.opened && f.by == otherAdmin && !f.stored && f.followsApp() && !f.to.pushOnly
	}},
}

// workerExceptions lists the flows that only scenarios with a worker need.
var workerExceptions = []exception{
	{"a worker reads all secrets of its jobs, also those that only a plugin may use", func(f flow) bool {
		return f.via == viaWorker && f.to.pluginOnly && f.by != forkWorker
	}},
}

// judge applies non-interference. If an exception allows the flow, it also returns that exception's rule.
func (f flow) judge() (allowed bool, rule string) {
	if f.by == bot && f.to.credential {
		return false, ""
	}
	if f.by.level(f.to.repo) >= f.to.level {
		return true, ""
	}
	for _, e := range slices.Concat(exceptions, workerExceptions) {
		if e.covers(f) {
			return true, e.rule
		}
	}
	return false, ""
}
