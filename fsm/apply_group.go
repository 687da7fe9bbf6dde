package fsm

import (
	"fmt"
	"slices"
)

// contend settles who goes for whom when a job has come to its concurrency group, or may
// run now: with cancel_in_progress only the newest build's jobs stay, whichever plan came
// first.
func (tx *txn) cancelInProgress(b *Build, j *Job) {
	c, ok := j.Group()
	if !ok || j.Status.Terminal() || tx.version >= 5 && b.CanceledBy != "" { // a node of before would have what ends end others
		return
	}
	for _, other := range slices.Collect(inGroup(tx.groups.Root(), c.Group)) {
		o := tx.buildOf(other)
		switch oc, _ := other.Group(); {
		case other.ID.Build == b.ID:
		case other.ID.Build < b.ID && c.CancelInProgress && competesForGroup(j, tx.version) && mayReplace(b, o, tx.version):
			tx.replace(other.ID, b.ID)
		case other.ID.Build > b.ID && oc.CancelInProgress && competesForGroup(other, tx.version) && mayReplace(o, b, tx.version):
			tx.replace(j.ID, o.ID)
			return
		}
	}
}

// newerHasRun returns a newer push to b's ref that has already finished a job in the group with
// cancel_in_progress. That job would have canceled b's, had b been planned in time.
func (tx *txn) newerHasRun(b *Build, group string) (BuildID, bool) {
	if tx.version < sinceOrder || !isPush(b.Key, &b.Commit) {
		return 0, false
	}
	for _, newer := range tx.pushesOf(&b.Commit) {
		if newer.ID <= b.ID {
			break
		}
		for seq := range newer.Jobs {
			j, _ := tx.jobs.Get(JobID{Build: newer.ID, Seq: seq}.key())
			c, grouped := j.Group()
			ran := j.Status.Terminal() && len(j.Attempts) > 0
			if grouped && ran && c.Group == group && c.CancelInProgress && mayReplace(newer, b, tx.version) {
				return newer.ID, true
			}
		}
	}
	return 0, false
}

// contends reports whether a job asks for its group's place: one that a person must approve does
// so only then, and one with a group of its own not before all that it needs has ended. It may
// never run, and what it would end does.
func competesForGroup(j *Job, version uint) bool {
	if j.Status.Terminal() || j.Spec.When.Manual && j.ApprovedBy == "" {
		return false
	}
	c, _ := j.Group()
	return j.Status != Blocked || c.PerBuild || version < 5 // a node of before would
}

// mayReplace says whose work a commit may end: what its own repository does, and a fork only what
// forks do. Group names are free text, and anybody's. A push is not ended by what has less to do:
// what the clock starts, somebody tries out, or tries again.
func mayReplace(newer, older *Build, version uint) bool {
	if version >= sinceOrder && (newer.Commit.host() != older.Commit.host() ||
		newer.RefState != RefCurrent && older.RefState == RefCurrent) {
		return false // each forge needs its verdict, and so does the head of a ref
	}
	return newer.Commit.Repo == older.Commit.Repo && (!newer.Commit.Fork || older.Commit.Fork) &&
		(version < 5 || newer.RetryOf == 0 && newer.Commit.Event == older.Commit.Event) // a node of before would
}

// replace ends a job for a newer build that has taken its place, and all of its
// build where the group is the whole build's.
func (tx *txn) replace(id JobID, by BuildID) {
	j, ok := tx.jobs.Get(id.key())
	if !ok || j.Status.Terminal() {
		return // with the rest of its build
	}
	if c, _ := j.Group(); c.PerBuild {
		tx.stopBuild(tx.buildOf(j), buildName(by), by)
		return
	}
	if j.CanceledBy == "" {
		tx.recordCancel(j.ID.Build, j.ID.Seq, by)
	}
	tx.stopJob(j, buildName(by), by)
}

func buildName(id BuildID) string { return fmt.Sprintf("build %d", id) }

// stopBuild ends what a build has open: what waits at once, what runs when its
// node has stopped it. replaced is 0 where a person asked for it.
func (tx *txn) stopBuild(b *Build, by string, replaced BuildID) {
	if b.CanceledBy != "" || b.Status.Terminal() {
		return
	}
	next := *b
	next.CanceledBy, next.ReplacedBy = by, replaced
	tx.putBuild(&next)
	tx.recordCancel(b.ID, wholeBuild, replaced)
	for seq := range b.Jobs {
		if j, ok := tx.jobs.Get(JobID{Build: b.ID, Seq: seq}.key()); ok {
			tx.stopJob(j, by, replaced)
		}
	}
}

func (tx *txn) stopJob(j *Job, by string, replaced BuildID) {
	if j.Status.Terminal() || j.CanceledBy != "" {
		return
	}
	stop := *j
	stop.CanceledBy, stop.ReplacedBy = by, replaced
	if j.Status.Placed() {
		tx.putJob(&stop) // its node stops it and reports
		return
	}
	tx.conclude(&stop, canceledOutcome(by, replaced))
}

// stopped is the outcome of what was not let end.
func canceledOutcome(by string, replaced BuildID) Outcome {
	if replaced != 0 {
		return Outcome{Status: Canceled, Cause: CauseReplaced, Message: "replaced by " + by}
	}
	return Outcome{Status: Canceled, Cause: CauseCanceled, Message: "canceled by " + by}
}

// enter notes that a build has its place in a group that it shares.
func (tx *txn) acquireBuildSlot(b *Build, j *Job) *Build {
	c, ok := j.Group()
	if !ok || !c.PerBuild || slices.Contains(b.Entered, c.Group) {
		return b
	}
	next := *b
	next.Entered = append(slices.Clip(b.Entered), c.Group)
	tx.putBuild(&next)
	return &next
}
