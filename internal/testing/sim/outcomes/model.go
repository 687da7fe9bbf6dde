package outcomes

// This file has the state of the model, and the effect of each event.

import (
	"cmp"
	"slices"
	"time"
)

type status string

const (
	blocked  status = "blocked"
	held     status = "held"
	queued   status = "queued"
	running  status = "running"
	passed   status = "passed"
	skipped  status = "skipped"
	canceled status = "canceled"
	failed   status = "failed"
	errored  status = "errored"

	awaitingApproval status = "awaiting_approval" // only of a build
)

func (s status) open() bool { return s == blocked || s == held || s == queued || s == running }

// cause says why a job is being stopped or was canceled.
type cause int

const (
	byBuild     cause = iota + 1 // its build was canceled
	byUser                       // a user canceled only this job
	byNewer                      // cancel_in_progress
	bySibling                    // fail_fast
	byNeeds                      // a dependency did not pass
	byRejection                  // of an approver, or for the lack of a rollback
)

// The events of builds that no webhook has created.
const (
	manual   = "manual"
	schedule = "schedule"
)

type model struct {
	git        *remote
	pipelines  map[string][]pipelineDef // by repository
	builds     []*build
	pushes     map[ref][]*build        // of webhooks
	heads      map[ref]*commit         // the last that narwhal has seen
	schedule   *pipelineDef            // the pipeline of appRepo whose schedule is registered
	deployed   map[environment]*job    // the current deployments
	results    map[resultKey]jobResult // for "reuse"
	services   map[environment][]*job
	branches   map[ref]*branchState
	clock      int // the number of events
	restoredAt int // the clock at the last restore

	hasReadMain bool   // a valid file of appRepo's main branch was planned
	ended       []*job // since the last startWorkflowRuns
	endCount    int
	unplanned   []*build // of activities
	enqueued    []*job   // since the last refuseOlder
}

type environment struct{ repo, name string }

type build struct {
	id     int
	ref    ref
	commit *commit
	event  string // what started it
	when   string // the event that "when" sees
	input  bool
	only   *pipelineDef // the pipeline of its schedule

	activity *occurrence // nil for the events that every job runs for
	needed   []string    // see neededJobs
	reruns   []string    // see withPostponed

	branchChanges  *dirSet // see skipInherited
	runsBranchJobs bool    // with branchChanges: the filters of the jobs that are not for main match

	push           *build // the build of the push that this is or retries
	previous       *build // of the push before that
	before         *commit
	retryOf        *build
	partial        bool // it retries only some jobs of that build
	old            bool // its commit was not the head when it was created
	foundOtherHead bool // its plan job has started again, because a push was missed
	offRef         bool // its commit was no longer on its ref when it was planned
	headAt         int  // the build that made or found its commit the head
	rollback       int  // the time of its rollback
	source         *sourceCommit

	createdAt, plannedAt, activeAt int
	changed                        bool // since the last updateBranch
	resumed                        bool // the present command has ended its wait for approval
	hasWorked                      bool // a job was queued, or it has a result

	interrupted bool // it was unfinished or due at a restore, or follows from such a build

	jobs      []*job
	unplanned status // the status of a build without jobs
	returned  bool   // it has left the head for the commit of its run
	canceled  bool
	slots     []string // the top-level groups in which it holds a slot
	upstream  *job     // the trigger that started it

	started         bool
	duration        time.Duration
	outcome, result status
	lastResult      status // from its last wait for approval
}

type job struct {
	*build
	definition
	needs  []need
	parent *job // the job that added it
	before *job // its last run with a result, if it was retried
	run

	lastResult *job        // its last run that has passed or failed, if it was retried
	deployment *deployment // only in model.services
}

type need struct {
	*job
	optional bool
}

// run is the part of a job that a retry resets.
type run struct {
	status         status
	cause, stop    cause
	overtaken      bool // a newer commit was deployed while it ran
	rolledBack     bool // that was a rollback
	approved       bool
	released       bool // it was queued at some time
	began          bool
	deploying      bool // it has begun, and was not held since
	survivor       bool // its attempt began before a restore
	retried, taken bool // within its build; from an earlier build
	failedAt       int
	failedOnce     bool
	tries, losses  int
	ranShort       bool // a node has run out of memory
	rollbackOver   int  // the time of its rollback
	requestedAt    int  // of its approval or reopening
	endedAt        int
	endOrder       int  // one event can end several jobs
	refused        bool // for the lack of a rollback
	wasHeld        bool
	downstream     *build
	replaced       []*job // with cancel_in_progress
	jobResult
}

// jobResult holds the outputs of a job.
type jobResult struct {
	written bool // false if it has no outputs
	flag    bool
	count   int
	badFile bool
	failed  bool // only in model.results
}

func newModel(s *scenario, git *remote) *model {
	return &model{
		git: git, pipelines: s.byRepo(), pushes: map[ref][]*build{}, heads: map[ref]*commit{},
		deployed: map[environment]*job{}, results: map[resultKey]jobResult{},
		services: map[environment][]*job{}, branches: map[ref]*branchState{},
	}
}

// find returns the build and the job of an event. Each is nil if there is none.
func (m *model) find(e *event) (b *build, j *job) {
	if e.Build < 1 || e.Build > len(m.builds) {
		return nil, nil
	}
	b = m.builds[e.Build-1]
	return b, b.job(e.Job)
}

func (b *build) job(name string) *job {
	if i := slices.IndexFunc(b.jobs, func(j *job) bool { return j.name == name }); i >= 0 {
		return b.jobs[i]
	}
	return nil
}

// apply applies an event after the time elapsed, and reports whether narwhal accepts it. w is the event's webhook.
func (m *model) apply(e *event, w *webhook, elapsed time.Duration) (accepted bool) {
	for _, b := range m.builds {
		if b.started && b.outcome == running {
			b.duration += elapsed
		}
	}
	m.clock++
	defer m.settle()
	switch b, j := m.find(e); {
	case w != nil:
		m.receive(w)
	case e.isActivity():
		name := map[string]string{doLabel: doPullRequest}[e.Do]
		return m.addActivity(&build{ref: m.git.activityRef(e), event: cmp.Or(name, e.Do), activity: &occurrence{wanted: e.Flag}})
	case e.Do == doTick:
		m.fireSchedule(false)
	case e.Do == doRestore:
		m.restore(e)
	case e.Do == doStart:
		m.start(&build{ref: branchOf(e), when: e.Event, input: e.Input, rollback: m.rollback(e)})
	case e.Do == doFinish:
		m.finish(j, e)
	case e.Do == doApprove || e.Do == doReject:
		return m.decide(j, e)
	case e.Do == doCancel:
		return m.cancel(b, j)
	case e.Do == doRetry || e.Do == doRetryFailed:
		return m.retry(b, j, e)
	}
	return true
}

// addBuild adds a build of the head of its ref.
func (m *model) addBuild(b *build) *build {
	m.builds = append(m.builds, b)
	b.id, b.commit, b.when = len(m.builds), m.git.heads[b.ref], cmp.Or(b.when, b.event)
	b.createdAt = m.clock
	b.headAt = cmp.Or(m.lastPush(b.ref, b.commit), b.id)
	m.heads[b.ref] = b.commit
	return b
}

func (m *model) receive(w *webhook) {
	b := m.addBuild(&build{ref: w.ref, event: w.event, before: w.before})
	if earlier := m.pushes[w.ref]; len(earlier) > 0 {
		b.previous = earlier[len(earlier)-1]
		b.interrupted = m.followsLostPush(b)
	}
	b.push, b.headAt, m.pushes[w.ref] = b, b.id, append(m.pushes[w.ref], b)
	m.registerSchedule(b)
	m.noteRead(b)
	if w.event == doPush && b.commit.skipCI {
		b.unplanned = canceled
		return
	}

	// A pull request's new commit is its head at once. Any other forced push is first confirmed by its plan.
	wasPushed := slices.ContainsFunc(m.pushes[w.ref], func(p *build) bool { return p != b && p.commit == b.commit })
	if w.event == doPullRequest && !wasPushed {
		m.refuseOlder()
	}
	m.plan(b)
}

// noteRead records that narwhal has read the file of a new build.
func (m *model) noteRead(b *build) {
	m.hasReadMain = m.hasReadMain || b.ref == ref{appRepo, mainRef} && !b.commit.broken
}

func (m *model) start(b *build) {
	b.event = manual
	if m.addBuild(b); len(m.pushes[b.ref]) == 0 {
		m.registerSchedule(b)
	}
	m.noteRead(b)
	m.plan(b)
}

// registerSchedule takes the schedule from the file of b's commit, if that is a valid file on the default branch.
func (m *model) registerSchedule(b *build) {
	if b.ref != (ref{appRepo, mainRef}) || b.commit.broken {
		return
	}
	m.schedule = nil
	for i, p := range m.pipelines[appRepo] {
		if p.Schedule && !b.commit.unscheduled {
			m.schedule = &m.pipelines[appRepo][i]
		}
	}
}

func (m *model) fireSchedule(overdue bool) {
	if m.schedule == nil {
		return
	}
	b := m.addBuild(&build{ref: ref{appRepo, mainRef}, event: schedule, input: true, only: m.schedule, interrupted: overdue})
	if m.registerSchedule(b); m.schedule == nil {
		b.unplanned = canceled
		return
	}
	m.plan(b)
}

func (m *model) decide(j *job, e *event) bool {
	if j.status != held {
		return false
	}
	if e.Do == doReject {
		m.end(j, canceled, byRejection)
		return true
	}
	earlier := j.rollbackOver
	if e.Rollback {
		j.rollbackOver = m.rollback(e)
	}
	if j.denied() || m.needsRollback(j) {
		j.rollbackOver = earlier
		return false
	}
	j.approved, j.changed = true, true
	j.requestedAt = m.clock
	m.enqueue(j)
	return true
}

func (m *model) cancel(b *build, j *job) bool {
	switch {
	case j != nil && j.status.open():
		if b.outcome == awaitingApproval {
			b.outcome = running // it does not keep its result
		}
		m.stop(j, byUser)
	case j == nil && b.open():
		m.cancelBuild(b)
	default:
		return false
	}
	return true
}
