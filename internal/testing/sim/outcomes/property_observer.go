package outcomes

// This file records what users have done and seen. Like property_rules.go, it imports no code of narwhal.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

type observer struct {
	git        *remote
	revisions  map[*commit]*revision
	broken     map[int]bool // the versions of directories whose tests fail
	smokeFails map[*commit]bool

	now       int    // counts the actions
	unrelated string // set if the current action does not concern main

	builds     []*seenBuild
	executions []*execution
	held       []buildJob // the jobs that await approval
	unapproved []buildJob // those that have awaited one, and have not got it
	declined   []buildJob // those of them that a user has rejected or canceled
	pulls      []*seenPull
	statuses   []*indicator
	badges     map[ref]*indicator
	live       map[string]*execution // production: the last deployment of each service

	trace      []func() string // formatted only if it is printed
	violations []string        // their kinds
	excused    []string        // the exceptions that were used
}

// seenBuild is a build of appRepo, with the requests that users have made for it.
type seenBuild struct {
	id, eventID int
	ref         ref
	commit      *commit
	revision    *revision
	event       string // as in the name of its commit status
	base        string // of a pull request
	labels      []string
	followed    *seenBuild // its run has started this one
	ownChanges  dirSet     // the directories that its ref has changed so far
	refDeleted  bool       // even if the ref was created again since

	createdAt, retriedAt, approvedAt, canceledAt int

	approvals map[jobKey]int    // the unused ones
	rollbacks map[string]int    // the time of the request, by job; "" is the whole build
	stopped   map[string]string // doReject, doCancel or exitFail since the last retry, by job as above
}

type buildJob struct {
	build *seenBuild
	key   jobKey
}

// execution is one run of a job's command.
type execution struct {
	buildJob
	job *propertyJob

	requestedAt int // when a user last asked for work in its build
	rollbackAt  int // when a user asked for it as a rollback, or 0
	endedAt     int
	exit        string

	hasNewerCommit bool // a checkout of its branch would not get the build's commit
}

func (x *execution) passed() bool { return x.endedAt > 0 && x.exit == "" }

func (x *execution) String() string { return fmt.Sprintf("%s of build %d", x.key, x.build.id) }

type seenPull struct {
	ref       ref
	labels    []string
	closedAt  int // 0 while it is open
	wasClosed bool
}

type color string

const (
	gray  color = "gray" // pending, or no result
	red   color = "red"
	green color = "green"
)

// indicator is a commit status, or a badge while its branch stays on one commit.
type indicator struct {
	name   string
	commit *commit
	color  color
	causes []*execution // the failures for which it has been red

	events []string // of the builds that have set the status
	job    jobKey   // zero for the status of a whole build
}

// covers reports whether a commit status is about x.
func (s *indicator) covers(x *execution) bool {
	isOfJob := s.job.name == "" || s.job == x.key || s.job == jobKey{name: x.key.name}
	return x.build.commit == s.commit && isOfJob && slices.Contains(s.events, x.build.event)
}

// version identifies the files of a directory or, if dir is empty, of the whole commit. Along a branch, it only grows.
func (c *commit) version(dir string) int {
	if dir == "" {
		return c.id
	}
	return c.contents[strings.Index(directories, dir)]
}

func newObserver(git *remote) *observer {
	return &observer{
		git: git, now: 1, revisions: map[*commit]*revision{}, broken: map[int]bool{},
		badges: map[ref]*indicator{}, live: map[string]*execution{}, smokeFails: map[*commit]bool{},
	}
}

func (o *observer) advance() {
	o.now++
	o.unrelated = ""
}

func (o *observer) logf(format string, args ...any) {
	o.trace = append(o.trace, func() string { return fmt.Sprintf(format, args...) })
}

// violate records the first violation of each kind.
func (o *observer) violate(kind, format string, args ...any) {
	if !slices.Contains(o.violations, kind) {
		o.violations = append(o.violations, kind)
		o.logf("VIOLATION %s: %s", kind, fmt.Sprintf(format, args...))
	}
}

// String returns the trace.
func (o *observer) String() string {
	var text strings.Builder
	for _, line := range o.trace {
		fmt.Fprintln(&text, line())
	}
	return text.String()
}

func (o *observer) pull(r ref) *seenPull {
	for _, p := range o.pulls {
		if p.ref == r {
			return p
		}
	}

	p := &seenPull{ref: r}
	o.pulls = append(o.pulls, p)
	return p
}

func (o *observer) addBuild(b seenBuild) *seenBuild {
	b.revision = o.revisions[b.commit]
	b.createdAt = o.now
	b.refDeleted = o.git.heads[b.ref] == nil
	b.ownChanges = o.changesOfRef(&b)
	b.approvals = map[jobKey]int{}
	b.rollbacks = map[string]int{}
	b.stopped = map[string]string{}

	o.builds = append(o.builds, &b)
	o.logf("  build %d: %s, %s, commit %d", b.id, b.event, b.ref.name, b.commit.id)
	return &b
}

func (o *observer) deleteRef(r ref) {
	o.logf("%s is deleted", r.name)
	o.unrelated = doDelete
	delete(o.badges, r)

	for _, b := range o.builds {
		b.refDeleted = b.refDeleted || b.ref == r
	}
}

// retry records a retry whose jobs run in b.
func (o *observer) retry(b *seenBuild, job string, rollback bool) {
	b.retriedAt = o.now
	clear(b.stopped)
	if rollback {
		b.rollbacks[job] = o.now
	}
}

func (o *observer) approve(b *seenBuild, key jobKey, rollback bool) {
	b.approvedAt = o.now
	b.approvals[key]++
	o.unapproved = slices.DeleteFunc(o.unapproved, func(h buildJob) bool { return h == buildJob{b, key} })
	if rollback {
		b.rollbacks[key.name] = o.now
	}
}

func (o *observer) hold(j buildJob) {
	o.held = append(o.held, j)
	if !slices.Contains(o.unapproved, j) {
		o.unapproved = append(o.unapproved, j)
	}
}

// stop records that a user has rejected or canceled a job or, if job is empty, the build.
func (o *observer) stop(b *seenBuild, job, how string) {
	b.stopped[job] = how
	b.canceledAt = o.now

	jobs := b.revision.jobs
	isStopped := func(j *propertyJob) bool { return job == "" || job == j.Name }
	for _, h := range o.unapproved {
		if h.build == b && jobs.anyUpstream(jobs.find(h.key.name), isStopped) {
			o.declined = append(o.declined, h)
		}
	}

	for _, x := range o.executions {
		if x.build == b && x.endedAt == 0 && x.job.Gate != "" && isStopped(x.job) { // this withdraws its approval
			o.declined = append(o.declined, x.buildJob)
		}
	}
}

func (o *observer) start(b *seenBuild, key jobKey) *execution {
	x := &execution{
		buildJob: buildJob{b, key}, job: b.revision.jobs.find(key.name),
		requestedAt: max(b.createdAt, b.retriedAt, b.approvedAt),
		rollbackAt:  max(b.rollbacks[""], b.rollbacks[key.name]),
	}
	o.executions = append(o.executions, x)
	o.logf("  %s starts", x)

	o.checkApproval(x)
	o.checkStopped(x)
	o.checkLabels(x)
	o.checkRepetition(x)
	o.checkFailedDependencies(x)
	o.checkCommitAfterRun(x)
	return x
}

func (o *observer) finish(x *execution, exit string) {
	x.endedAt = o.now
	x.exit = exit
	o.logf("%s ends: %s", x, cmp.Or(exit, "pass"))

	if exit == exitFail {
		x.build.stopped[x.key.name] = exitFail
	}
	if x.passed() {
		o.checkDeployedCommits(x)
	}
	if dir := x.job.dir(); x.passed() && x.job.role() == roleDeploy {
		o.logf("  production has version %d of %s", x.build.commit.version(dir), dir)
		o.checkDeployment(o.live[dir], x)
		o.live[dir] = x
	}
}

func (o *observer) showStatus(c *commit, name, event string, job jobKey, shown color) {
	i := slices.IndexFunc(o.statuses, func(s *indicator) bool { return s.commit == c && s.name == name })
	if i < 0 {
		i = len(o.statuses)
		o.statuses = append(o.statuses, &indicator{name: name, commit: c, job: job, color: gray})
	}

	s := o.statuses[i]
	if !slices.Contains(s.events, event) {
		s.events = append(s.events, event)
	}
	o.show(s, shown, s.covers)
	o.checkStatus(s)
}

// showBadge records the badge of a branch. linked is the build that it names, or nil.
func (o *observer) showBadge(r ref, shown color, linked *seenBuild) {
	badge, head := o.badges[r], o.git.heads[r]
	if badge == nil || badge.commit != head {
		badge = &indicator{name: "the badge of " + r.branch(), commit: head, color: gray}
		o.badges[r] = badge
	}

	before := badge.color
	isOfHead := linked == nil || linked.commit == head // until the head has a result, it shows that of an older commit
	o.show(badge, shown, func(x *execution) bool {
		b := x.build
		return isOfHead && b.ref == r && b.commit == head && (b.event == doPush || b == linked)
	})
	if shown != before {
		o.checkBadge(badge, linked)
		o.checkUnrelated(r)
	}
}

func (o *observer) show(s *indicator, shown color, covers func(*execution) bool) {
	if shown != s.color {
		o.logf("  commit %d: %s is %s", s.commit.id, s.name, shown)
	}
	s.color = shown

	for _, x := range o.executions {
		if shown == red && x.exit == exitFail && covers(x) && !slices.Contains(s.causes, x) {
			s.causes = append(s.causes, x)
		}
	}
}
