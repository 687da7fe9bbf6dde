package fsm

// This file keeps older work from ending after newer work: deployments of one service run one after another, and a
// rollback and the closing of a pull request stop or outwait what began before them.

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/lib/refname"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// moment orders the requests for work without a clock: builds by their IDs, and approvals and retries within a build by
// their audit events.
type moment struct {
	Build BuildID `json:"build,omitempty"`
	Audit uint64  `json:"audit,omitempty"`
}

// present returns the moment of the command, before it adds a build or an audit event.
func (tx *txn) present() moment {
	if tx.version < stateversion.SafeDefaults {
		return moment{}
	}
	return moment{tx.nextBuild, tx.nextAuditSeq}
}

func (m moment) precedes(other moment) bool { return m.Build < other.Build && m.Audit < other.Audit }

// beginningOf returns the last request that has led to a job: that for its build, or for one of its dependencies.
func (tx *txn) beginningOf(j *Job) moment { return beginningOf(tx.jobs.Get, tx.buildOf(j), j) }

// LastRequest returns the highest Job.Requested of j and of the jobs that have led to it, also in other builds.
func (s *State) LastRequest(j *Job) uint64 {
	b, _ := s.Build(j.ID.Build)
	return beginningOf(s.jobs.Get, b, j).Audit
}

// began returns the request that has led to b.
func (b *Build) began() moment {
	if s := b.Source; s != nil && s.Began != (moment{}) {
		return s.Began
	}
	return moment{Build: b.ID}
}

// sparesRollback reports whether a concurrency group must not cancel the job j of other for b, because j belongs to a
// rollback. Only a later rollback replaces that: any other build may deploy nothing, and leave the bad commit in place.
func (b *Build) sparesRollback(get jobLookup, other *Build, j *Job) bool {
	r := rollbackOf(get, other, j)
	if r == nil || b.ID == other.ID {
		return false
	}

	// A workflow keeps its group while it awaits approval, which can take weeks.
	isIdleWorkflow := j.workflow() != nil && j.Status != Queued && !j.Status.Placed()
	return b.began().precedes(r.At) || b.ownRollback() == nil && !isIdleWorkflow
}

func beginningOf(get jobLookup, b *Build, j *Job) moment {
	m := b.began()
	var seen seqSet
	for queue := []*Job{j}; len(queue) > 0; queue = queue[1:] {
		m.Audit = max(m.Audit, queue[0].Requested)
		for _, seq := range append([]uint32{queue[0].Parent}, queue[0].Needs...) {
			if need, ok := get(JobID{Build: j.ID.Build, Seq: seq}.key()); ok && seen.add(seq) {
				queue = append(queue, need)
			}
		}
	}
	return m
}

// followsEarlierEvent reports whether builds of one ref have led to b and to other, and b's came first and is not a
// later rollback. All tags count as one ref.
func (b *Build) followsEarlierEvent(other *Build) bool {
	own, later := b.Source, other.Source
	if own == nil || later == nil || own.RepoID != later.RepoID {
		return false
	}

	isLaterRollback := own.Rollback != nil && other.began().precedes(own.Rollback.At)
	isEarlier := b.began().Build < other.began().Build && !isLaterRollback
	return isEarlier && refname.Series(own.Ref) == refname.Series(later.Ref)
}

// OrderWait returns why a queued job must wait for earlier work, or "".
func (s *State) OrderWait(j *Job) string {
	if !j.mayWaitForOrder(s.version, s.builds.Get) {
		return ""
	}
	return begin(s, s.index).orderWait(j)
}

func (j *Job) mayWaitForOrder(version uint, get buildLookup) bool {
	return version >= stateversion.SafeDefaults && (len(j.After) > 0 || j.Environment() != "" || j.plansMerge(get))
}

// plansMerge reports whether j is the first plan job for a pull request that was merged.
func (j *Job) plansMerge(get buildLookup) bool {
	if j.ID.Seq != 0 {
		return false
	}

	b, ok := get(j.ID.Build.key())
	return ok && b.Commit.followsMerge()
}

func (tx *txn) orderWait(j *Job) string {
	if !j.mayWaitForOrder(tx.version, tx.builds.Get) {
		return ""
	}

	for _, id := range j.After {
		if b, ok := tx.builds.Get(id.key()); ok && !b.Status.Terminal() {
			return fmt.Sprintf("waiting for build %d of the same pull request; to stop it, run `narwhal cancel %d`", id, id)
		}
	}

	if b := tx.earlierMerge(tx.buildOf(j)); b != nil && j.ID.Seq == 0 {
		return fmt.Sprintf("waiting for build %d of an earlier merge; to stop it, run `narwhal cancel %d`", b.ID, b.ID)
	}

	env, ok := tx.policy().environment(j.Repo, j.Environment())
	if !ok {
		return ""
	}

	keepsOrder := env.RequireRollback || tx.rollbackOf(j) != nil
	for _, other := range collect(&tx.placed, nil) {
		if other.Repo != j.Repo || other.Environment() != env.Name {
			continue
		}

		isRival := keepsOrder && (tx.mayBeMerged(other, tx.deploymentOf(j)) || tx.areRivals(j, other))
		mustWait := isRival || tx.followsInherited(j, other)

		// Users approve the manual steps of several commits in any order, and each approval is checked.
		if mustWait && (other.Overtaken != "" || !other.awaitsStep()) {
			return fmt.Sprintf("waiting for job %s, which is deploying another commit to %s", other.ID, env.Name)
		}
	}
	return ""
}

// areRivals reports whether two jobs deploy an older and a newer commit of one service, or compete with a rollback.
func (tx *txn) areRivals(a, b *Job) bool {
	if a.Repo != b.Repo || a.Environment() != b.Environment() || a.ID.Build == b.ID.Build || a.SkipsAllSteps() || b.SkipsAllSteps() {
		return false
	}

	first, second := tx.deploymentOf(a), tx.deploymentOf(b)
	isRollback := tx.rollbackOf(a) != nil || tx.rollbackOf(b) != nil
	competes := isRollback && first.competesWith(second) && !tx.wereDeployedTogether(a, second)
	return competes || tx.wouldRevert(a, second) || tx.wouldRevert(b, first)
}

// competesWith reports whether two deployments put different commits on one service. Each pull request has its own
// preview.
func (d *Deployment) competesWith(other *Deployment) bool {
	own, theirs := cmp.Or(d.Source, &buildSource{Ref: d.Ref}), cmp.Or(other.Source, &buildSource{Ref: other.Ref})
	if own.Ref != theirs.Ref && (isPreviewRef(own.Ref) || isPreviewRef(theirs.Ref)) {
		return false
	}

	return (d.SHA != other.SHA || own.SHA != theirs.SHA) && d.service().mayBecome(other.service())
}

// deploymentOf returns the fields of a job's deployment that order it.
func (tx *txn) deploymentOf(j *Job) *Deployment {
	b := tx.buildOf(j)
	return &Deployment{
		Job: j.ID, JobName: j.Name, Of: j.Spec.Of, SHA: b.Commit.SHA, Ref: b.Commit.Ref,
		History: b.History, HeadAt: b.headAt(), Run: b.Commit.run(), Source: b.Source, Preview: b.Commit.isPreview(),
	}
}

// undoneRollback returns a rollback that j would replace although j began before it, or nil. It prefers one that is
// certainly of the same service.
func (tx *txn) undoneRollback(j *Job) (uncertain *Deployment) {
	env, ok := tx.policy().environment(j.Repo, j.Environment())
	if !ok || j.SkipsAllSteps() {
		return nil
	}

	for _, d := range env.active() {
		if d.RolledBack == (moment{}) || !tx.beginningOf(j).precedes(d.RolledBack) {
			continue
		}

		switch own := tx.deploymentOf(j); {
		case !d.competesWith(own) || tx.wereDeployedTogether(j, d):
		case d.mayBeOtherThan(own):
			uncertain = d
		default:
			return d
		}
	}
	return uncertain
}

func rolledBackMessage(j *Job, rollback JobID) string {
	return fmt.Sprintf("job %s is a later rollback of %s; to deploy this commit anyway, run `narwhal retry %s`",
		rollback, j.Environment(), j.ID)
}

// stoppedByRollback starts Job.Overtaken if that has a rolledBackMessage.
const stoppedByRollback = "stopped: job "

// overtakenOutcome returns the outcome of a job that was stopped for another deployment. A newer commit has done its work,
// but a rollback has not, so that is a cancellation which keeps the commit from passing.
func (j *Job) overtakenOutcome() Outcome {
	if strings.HasPrefix(j.Overtaken, stoppedByRollback) {
		return Outcome{Status: Canceled, Cause: CauseCanceled, Message: j.Overtaken}
	}
	return refusedOutcome(j.Overtaken)
}

// rolledBackOutcome returns the outcome of a job that began before a rollback, and has not started.
func (tx *txn) rolledBackOutcome(j *Job, rollback *Deployment) Outcome {
	o := Outcome{Status: Canceled, Cause: CauseCanceled, Message: notDeployed + rolledBackMessage(j, rollback.Job)}
	if rollback.mayBeOtherThan(tx.deploymentOf(j)) {
		return uncertainOutcome(o, rollback)
	}
	return o
}

// stopWorkBeforeRollback stops the deployments among others that began before a queued or running rollback.
func (tx *txn) stopWorkBeforeRollback(j *Job, others []JobID) {
	isActive := func(j *Job) bool { return (j.Status == Queued || j.Status.Placed()) && j.CanceledBy == "" }
	r := tx.rollbackOf(j)
	if r == nil || !isActive(j) {
		return
	}

	for _, id := range others {
		old, ok := tx.jobs.Get(id.key())
		if !ok || !isActive(old) || !tx.beginningOf(old).precedes(r.At) || !tx.areRivals(j, old) {
			continue
		}

		switch other, rollback := *old, tx.deploymentOf(j); {
		case old.Status == Queued:
			tx.endJob(&other, tx.rolledBackOutcome(old, rollback))
		case old.awaitsStep() || !rollback.mayBeOtherThan(tx.deploymentOf(old)): // otherwise the rollback waits for it
			tx.stopOvertaken(&other, "stopped: "+rolledBackMessage(old, j.ID), j.ID.Build)
		}
	}
}
