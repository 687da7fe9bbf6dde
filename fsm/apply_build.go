package fsm

import (
	"fmt"

	"github.com/codepr/narwhal/pipeline"
)

func (tx *txn) addBuild(c *AddBuild) Result {
	if c.Key == "" || c.Commit.Repo == "" || c.Commit.SHA == "" {
		return Result{Err: fmt.Errorf("%w: a build wants a key, a repository and a SHA", ErrInvalid)}
	}
	if b := tx.duplicateOf(c); b != nil {
		return Result{Build: b.ID, Known: true}
	}
	var old *Build
	if c.Failed {
		var err error
		if old, err = tx.rerunSource(c.RetryOf); err != nil {
			return Result{Err: err}
		}
	}
	b := &Build{Key: c.Key, Commit: c.Commit, RetryOf: c.RetryOf, Inputs: c.Inputs, By: c.By}
	tx.classify(b, c)
	if b.RefState == RefCurrent {
		tx.recordHead(b, c.Missed)
	}
	tx.insertBuild(b, old)
	tx.expireHeld()
	tx.prune()
	return Result{Build: b.ID}
}

// insertBuild numbers a new build and queues its plan. If old is not nil, the build reuses the plan
// and the passed jobs of old.
func (tx *txn) insertBuild(b, old *Build) {
	b.ID, b.Status, b.Jobs, b.Open, b.CreatedAt = tx.nextBuild, Queued, 1, 1, tx.now
	tx.nextBuild++
	tx.putBuild(b)
	tx.indexBuild(b)
	tx.emitBuild(b)
	tx.recordBuild(b, TimelineAccepted)
	if old == nil || !tx.reuseJobs(b, old) {
		tx.queue(&Job{ID: JobID{Build: b.ID}, Name: PlanName, Kind: KindPlan, Repo: b.Commit.Repo})
	}
}

// takeText fills in what was not known of a build's commit.
func (tx *txn) setCommitText(b *Build, text *CommitText) {
	if text == nil || !b.Commit.LacksMetadata() {
		return
	}
	next := *b
	next.Commit.Message, next.Commit.Author = text.Message, text.Author
	tx.putBuild(&next)
}

// addJobs takes what a plan brought: the build's jobs, in the file's order.
func (tx *txn) addJobs(b *Build, plan *pipeline.Pipeline) {
	seqs := make(map[string]uint32, len(plan.Jobs))
	for i := range plan.Jobs {
		seqs[plan.Jobs[i].Name] = uint32(i + 1)
	}
	next := *b
	next.Jobs += uint32(len(plan.Jobs))
	next.Open += uint32(len(plan.Jobs))
	next.Warnings = plan.Warnings
	tx.putBuild(&next)
	tx.recordBuild(&next, TimelinePlanned)
	for i := range plan.Jobs {
		spec := &plan.Jobs[i]
		j := &Job{
			ID: JobID{Build: b.ID, Seq: uint32(i + 1)}, Name: spec.Name, Kind: KindRun, Repo: b.Commit.Repo,
			Spec: spec, Priority: priority(b, spec),
		}
		for _, need := range spec.Needs {
			j.Needs = append(j.Needs, seqs[need])
		}
		tx.addJob(b, j)
	}
}

// join adds a job to its build, which has counted it, and lets it go as far as it may.
func (tx *txn) addJob(b *Build, j *Job) {
	j.Status = Blocked
	tx.putJob(j)
	switch {
	case j.Spec.Skip != "":
		tx.endJob(j, Outcome{Status: Skipped, Message: j.Spec.Skip})
		return
	case len(j.Needs) > 0:
		tx.emitJob(b, j)
	}
	next := *j
	tx.advanceBlocked(&next)
}

// enterGroups has the jobs of a new plan contend for their groups. It comes after
// the plan has ended: a build that is replaced as a whole is stopped with all
// that it has open.
func (tx *txn) enterGroups(id BuildID) {
	b, _ := tx.builds.Get(id.key())
	done := false // for the whole build
	for seq := range b.Jobs {
		j, ok := tx.jobs.Get(JobID{Build: id, Seq: seq}.key())
		if !ok {
			continue
		}
		c, grouped := j.Group()
		if !grouped || c.PerBuild && done {
			continue
		}
		done = done || c.PerBuild && competesForGroup(j, tx.version)
		if newer, ok := tx.newerHasRun(tx.buildOf(j), c.Group); ok {
			tx.replace(j.ID, newer)
			continue
		}
		tx.cancelInProgress(tx.buildOf(j), j)
	}
}

// priority is the job's own, but a pull request can't push itself forward.
func priority(b *Build, spec *pipeline.Job) int {
	if b.Commit.Event == EventPullRequest && spec.Priority > 0 {
		return 0
	}
	return spec.Priority
}

func (tx *txn) cancelBuild(c *CancelBuild) error {
	b, ok := tx.builds.Get(c.Build.key())
	if !ok {
		return ErrUnknownBuild
	}
	if b.Status.Terminal() {
		return ErrEnded
	}
	if b.CanceledBy == "" {
		tx.audit(AuditEvent{Did: AuditBuildCanceled, By: c.By, Repo: b.Commit.Repo, Build: b.ID})
	}
	tx.stopBuild(b, c.By, 0)
	return nil
}

// closeBuild ends a build whose last job has ended.
func (tx *txn) endBuild(b *Build) {
	next := *b
	next.EndedAt = tx.now
	next.Status = Passed
	for seq := range b.Jobs {
		j, _ := tx.jobs.Get(JobID{Build: b.ID, Seq: seq}.key())
		if !j.CountsAsPassed() && severity(j.Status) > severity(next.Status) {
			next.Status, next.Cause, next.Message = j.Status, j.Cause, j.Name+": "+j.Message
			if j.Cause == CauseSkipped || b.RefState == RefSuperseded {
				next.Message = j.Message // it is about the build, not about the plan job
			}
		}
	}
	if b.CanceledBy != "" && next.Status != Passed {
		o := canceledOutcome(b.CanceledBy, b.ReplacedBy)
		next.Status, next.Cause, next.Message = o.Status, o.Cause, o.Message
	}
	if next.Verdict = ""; next.Status == Canceled {
		next.Verdict = tx.finalVerdict(b)
	}
	tx.live.Delete(b.ID.key())
	tx.ended++
	tx.putBuild(&next)
	tx.emitBuild(&next)
	tx.recordBuild(&next, TimelineEnded)
}

// severity orders what a build's jobs came to: its worst job names the build.
func severity(s Status) int {
	switch s {
	case Canceled:
		return 1
	case Failed:
		return 2
	case Errored:
		return 3
	default:
		return 0
	}
}

// prune forgets the oldest builds that have ended, beyond the history that is
// kept.
func (tx *txn) prune() {
	for tx.ended > tx.history {
		b, ok := tx.oldestEnded()
		if !ok {
			return
		}
		for seq := range b.Jobs {
			tx.jobs.Delete(JobID{Build: b.ID, Seq: seq}.key())
		}
		if id, _ := tx.keys.Get([]byte(b.Key)); id == b.ID {
			tx.keys.Delete([]byte(b.Key))
			tx.eachLive(func(older *Build) bool { // one that shares the key may still wait for an approval
				if older.ID < b.ID && older.Key == b.Key {
					tx.keys.Insert([]byte(b.Key), older.ID)
				}
				return older.ID < b.ID
			})
		}
		if isPush(b.Key, &b.Commit) {
			tx.pushes.Delete(pushKey(b))
		}
		tx.builds.Delete(b.ID.key())
		tx.deleteTimeline(b.ID)
		tx.ended--
	}
}

func (tx *txn) oldestEnded() (*Build, bool) {
	it := tx.builds.Root().Iterator()
	for _, b, ok := it.Next(); ok; _, b, ok = it.Next() {
		if b.Status.Terminal() {
			return b, true
		}
	}
	return nil, false
}
