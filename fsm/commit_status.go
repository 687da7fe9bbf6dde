package fsm

// This file decides what a commit's statuses show. A forge has one status for each commit and event, so builds
// of several refs, and retries, share it. Only GitLab has one for each ref.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// withholdsStatus reports whether a new build sends no commit status until one of its jobs does work. If nothing runs,
// the commit then keeps the status of the previous build. A push or a pull request needs a status for required checks.
func (tx *txn) withholdsStatus(c *Commit) bool {
	return tx.version >= stateversion.Outcomes && c.Event != EventPush && c.StatusEvent() != EventPullRequest
}

// statusLevel returns the trust level that counts for a build's commit status. A pull request has the lowest one while
// its plan job may still find it to be a fork's, because no result would then replace its pending status.
func (p policy) statusLevel(b *Build) TrustLevel {
	if b.Commit.Event == EventPullRequest && b.Verification == "" && b.Jobs < 2 && !b.Status.Terminal() {
		return TrustFork
	}
	return p.trust(b)
}

// putVerified stores next, which is old with its verification. If old had to yield the commit's status, it has sent no
// pending status, and next may have the level to send one.
func (tx *txn) putVerified(old, next *Build) {
	forge, ok := tx.forgeOf(&old.Commit)
	yielded := ok && !old.Unreported && tx.shownBuild(forge, old) == nil
	tx.putBuild(next)
	if yielded {
		tx.notifyForge(next)
	}
}

// statusRef returns the value of Notification.Ref for a commit. A merge request on GitLab shows only the statuses of its
// source branch. A fork's author chooses that name, so it could be any branch of the repository.
func (tx *txn) statusRef(forge *NotificationTarget, c *Commit) string {
	switch {
	case forge.Kind != KindGitLab:
		return ""
	case tx.version >= stateversion.Outcomes:
		return cmp.Or(c.gitLabRef(), c.Ref)
	}
	return c.Ref
}

// gitLabRef returns the source branch of a merge request that is not from a fork, or "".
func (c *Commit) gitLabRef() string {
	if c.PullRequest == 0 || c.SourceBranch == "" || c.fromFork() {
		return ""
	}
	return "refs/heads/" + c.SourceBranch
}

// shownBuild returns the build as which a forge gets the status of b's commit, or nil if a more trusted ref decides it.
func (tx *txn) shownBuild(forge *NotificationTarget, b *Build) *Build {
	switch {
	case tx.version >= stateversion.SafeDefaults:
		statuses := tx.statusesOf(forge, b)
		return statuses.ofBuilds(statuses.sharesEvent)
	case tx.yieldsStatus(forge, b):
		return nil
	}
	return tx.reportedBuild(forge, b)
}

// commitStatuses computes the statuses that one build sends.
type commitStatuses struct {
	tx      *txn
	forge   *NotificationTarget
	build   *Build
	source  sourceID
	results *commitRecord // nil until decide is called
}

func (tx *txn) statusesOf(forge *NotificationTarget, b *Build) *commitStatuses {
	return &commitStatuses{tx: tx, forge: forge, build: b, source: tx.sourceOf(b)}
}

// sharesRef reports whether the forge shows the statuses of a source in the same place as the build's.
func (c *commitStatuses) sharesRef(id *sourceID) bool {
	return c.forge.Kind != KindGitLab || cmp.Or(id.GitLabRef, id.Ref) == cmp.Or(c.source.GitLabRef, c.source.Ref)
}

// sharesEvent is sharesRef for the statuses that have the event in their names.
func (c *commitStatuses) sharesEvent(id *sourceID) bool {
	return id.Event == c.source.Event && id.Activity == c.source.Activity && c.sharesRef(id)
}

// decide returns the verdict of a status. counts is false if the build has no part in it.
func (c *commitStatuses) decide(sources func(*sourceID) bool, jobs jobSelector) (v decidingResults, counts bool) {
	commit := &c.build.Commit
	if c.results == nil {
		c.results = c.tx.resultsOf(commit)
	}

	v = c.tx.decide(c.results, commit.Repo, sources, jobs)
	return v, c.source.Level.rank() >= v.rank
}

// isOverridden reports whether an override may be why the verdict is a skip, although the build's own status is not.
func (c *commitStatuses) isOverridden(own Status) bool {
	return severity(own) > 0 && len(c.results.Overrides) > 0
}

// ofBuilds returns a build whose result is the status of the sources, or nil if the build must not send it.
func (c *commitStatuses) ofBuilds(sources func(*sourceID) bool) *Build {
	v, counts := c.decide(sources, nil)
	status, job := v.overall()
	switch {
	case !counts:
		return nil
	case status == Running:
		pending := *v.running
		pending.Verdict = ""
		if pending.Commit.SHA == "" { // see override
			pending.Commit = c.build.Commit
		}
		return &pending
	case job == nil && c.isOverridden(c.build.Result()):
		return &Build{ID: c.build.ID, Commit: c.build.Commit, Status: Passed, Verdict: Skipped, EndedAt: c.tx.now}
	case job == nil:
		return c.build
	}

	b, ok := c.tx.builds.Get(job.Job.Build.key())
	ok = ok && b.Commit.StatusEvent() == c.build.Commit.StatusEvent() // an override's build has another status
	switch {
	case ok && b.Result() == status:
		return b
	case ok && status == Held:
		pending := *b
		pending.Verdict = ""
		pending.AwaitingSince = cmp.Or(b.AwaitingSince, c.tx.now)
		return &pending
	}

	shown := &Build{ID: job.Job.Build, Commit: c.build.Commit, Status: status, EndedAt: job.EndedAt}
	if ok {
		shown.Commit = b.Commit
	}
	if status != Passed {
		shown.Message = strings.TrimSpace(job.Name) + ": " + job.Message
	}
	return shown
}

// isHeldAgain reports whether r is held, and its job has ended in the build without a pass.
func (c *commitStatuses) isHeldAgain(r *jobRecord) bool {
	if r.Status != Held {
		return false
	}

	own := jobNamed(collect(&c.tx.jobs, c.build.ID.key()), r.Name)
	return own != nil && own.Status.Terminal() && own.Status != Passed
}

// ofGroup returns the status of some jobs, or nil if the build must not send it. own is their status in the build, and
// wasSent is true if the build has sent it before.
func (c *commitStatuses) ofGroup(own *JobStatus, wasSent bool, sources func(*sourceID) bool, selects jobSelector) *JobStatus {
	v, counts := c.decide(sources, func(id *sourceID, j *jobRecord) bool {
		return selects(id, j) && (!j.mayNotReport || j.Job.Build == c.build.ID)
	})
	status, worst := v.overall()

	// A more trusted job that was canceled behind an approval sends no status, so the build's own would stay pending.
	endsOwn := wasSent && own.Status.Terminal() && status == Canceled

	// A retry that holds a canceled job does not turn it into the success of the other jobs with its name.
	if status == Passed && own.Status == Canceled && !own.Pipeline && slices.ContainsFunc(v.jobs, c.isHeldAgain) {
		status = Held
	}

	s := *own
	switch {
	case !counts && !endsOwn:
		return nil
	case status == Skipped && own.Status == Skipped && c.source.Level.rank() < v.topRank:
		s.Job, s.Message = v.top.Job, v.top.Message
		return &s
	case status == Skipped && len(v.jobs) > 0 && c.isOverridden(own.Status):
		s = *statusGroup{name: own.Name, pipeline: own.Pipeline, jobs: []*Job{v.jobs[0].asJob()}}.status(nil)
		s.Workflow = own.Workflow
		return &s
	case status == Running:
		s.Status, s.Message, s.Failed, s.Allowed = Queued, "", 0, false
		if own.Status.Terminal() {
			s.Job = v.open[0].Job
		}
		return &s
	case worst == nil, !own.Status.Terminal() && !worst.hasFailed(), status == Held && wasSent:
		return own
	case status == Held: // a skip would be a success under the name of a job that awaits approval
		return nil
	}

	g := statusGroup{name: own.Name, pipeline: own.Pipeline}
	for _, j := range v.jobs {
		isLeftOut := j.Optional && own.Pipeline && status == Passed || j.Prepares && j.Status == Passed
		if j.Status.Terminal() && !isLeftOut {
			g.jobs = append(g.jobs, j.asJob())
		}
	}
	slices.SortStableFunc(g.jobs, func(a, b *Job) int { return cmp.Compare(a.ID.Seq, b.ID.Seq) })

	g.matrix = own.Matrix > 0 || len(g.jobs) > 1
	s = *g.status(nil)
	s.Workflow = worst.Workflow
	if s.Job.Build != worst.Job.Build {
		s.Job = worst.Job
	}
	return &s
}
