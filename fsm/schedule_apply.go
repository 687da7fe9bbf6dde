package fsm

import (
	"errors"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// updateSchedules replaces the schedules of a build's branch with those in its plan.
func (tx *txn) updateSchedules(b *Build, plan *pipeline.Pipeline) {
	branch := b.Commit.Branch()
	if !definesSchedules(b) || b.Unscheduled || strings.ContainsRune(b.Commit.Repo+branch, 0) {
		return
	}
	old := tx.schedulesOf(b.Commit.Repo, branch)
	if len(old) == 0 && len(plan.Schedules) == 0 || tx.newerBuildPlanned(b, old) {
		return
	}
	if b.Commit.Event == EventManual && tx.hasPushes(&b.Commit, old) {
		return
	}
	if _, hasRemote := tx.remoteRepo(b.Commit.Repo); hasRemote && b.Commit.Bundle != "" && tx.version >= stateversion.Outcomes {
		return // schedules build the remote's branch, so only its file defines them
	}
	tx.replaceSchedules(b.ID, &b.Commit, plan.Schedules)
}

// replaceSchedules makes specs the schedules of c's branch. An unchanged schedule keeps its last due time.
func (tx *txn) replaceSchedules(build BuildID, c *Commit, specs []pipeline.Schedule) {
	branch, from := c.Branch(), tx.now
	if tx.version >= stateversion.Notifications {
		from = tx.at // tx.now may be ahead after a leader with a fast clock, which would delay the schedule
	}
	last := make(map[string]time.Time)
	for _, s := range tx.schedulesOf(c.Repo, branch) {
		key := scheduleKey(s.Repo, s.Branch, &s.Spec)
		last[string(key)] = s.Last
		tx.schedules.Delete(key)
	}
	for _, spec := range specs {
		if spec.Branch != branch {
			continue
		}
		key := scheduleKey(c.Repo, branch, &spec)
		next := &Schedule{Repo: c.Repo, Branch: branch, Spec: spec, Build: build, Commit: *c, Last: from}
		next.Commit.Payload = nil // it describes the push
		if prev, ok := last[string(key)]; ok {
			next.Last = prev
		}
		tx.schedules.Insert(key, next)
	}
}

// definesSchedules reports whether a build may define its branch's schedules. Only commits in the repository itself
// may do so, not pull requests. Retries may not either: their commit was already considered, and a newer one may have
// arrived since. For scheduled builds, see refreshSchedules.
func definesSchedules(b *Build) bool {
	c := &b.Commit
	return !c.fromFork() && c.Branch() != "" && b.RetryOf == 0 && (c.Event == EventPush || c.Event == EventManual) &&
		(b.RefState == RefCurrent || b.RefState == RefUnchecked)
}

// hasPushes reports whether the branch is known to receive pushes. If so, a manual build must not change its
// schedules, because it may be of any commit or of uncommitted changes. If the push's build has been pruned, the
// schedules that it defined or the recorded head serve as evidence. If only the head is recorded, a manual build of
// that head may define the schedules.
func (tx *txn) hasPushes(c *Commit, old []*Schedule) bool {
	if tx.version >= stateversion.AwaitingApproval {
		h, ok := tx.heads.Get(nameKey(c.Repo, c.Ref))
		if ok && h.SHA != c.SHA || len(old) > 0 && old[0].Commit.Event == EventPush {
			return true
		}
	}
	it := tx.builds.Root().ReverseIterator()
	for _, o, ok := it.Previous(); ok; _, o, ok = it.Previous() {
		if o.Commit.Repo == c.Repo && o.Commit.Ref == c.Ref && o.Commit.Event == EventPush {
			return true
		}
	}
	return false
}

// dropSchedules deletes a branch's schedules.
func (tx *txn) dropSchedules(c *DropSchedules) error {
	if c.Tag != "" {
		tx.forgetTag(c.Repo, "refs/tags/"+c.Tag)
		return nil
	}

	tx.cancelMergeGroup(c)
	tx.deleteSchedules(c.Repo, c.Branch, c.By)
	if tx.version >= stateversion.Heads {
		tx.markUnscheduled(c.Repo, c.Branch)
	}
	if tx.version >= stateversion.Order && c.By == ByWebhook { // the branch was deleted
		tx.forgetRef(c.Repo, "refs/heads/"+c.Branch)
		tx.dropHead(c.Repo, "refs/heads/"+c.Branch)
	}
	return nil
}

func (tx *txn) deleteSchedules(repo, branch, by string) {
	all := tx.schedulesOf(repo, branch)
	if len(all) > 0 {
		tx.audit(AuditEvent{Did: AuditSchedulesDropped, By: by, On: branch, Repo: repo})
	}
	for _, s := range all {
		tx.schedules.Delete(scheduleKey(s.Repo, s.Branch, &s.Spec))
	}
}

// markUnscheduled prevents the branch's builds that are not planned yet from defining schedules.
func (tx *txn) markUnscheduled(repo, branch string) {
	var pending []*Build
	it := tx.builds.Root().Iterator()
	for _, b, ok := it.Next(); ok; _, b, ok = it.Next() {
		if b.Status.Terminal() || b.Unscheduled || b.Commit.Repo != repo || b.Commit.Branch() != branch || !definesSchedules(b) {
			continue
		}
		if plan, ok := tx.jobs.Get(JobID{Build: b.ID}.key()); ok && !plan.Status.Terminal() {
			pending = append(pending, b)
		}
	}
	for _, b := range pending {
		next := *b
		next.Unscheduled = true
		tx.putBuild(&next)
	}
}

func (tx *txn) schedulesOf(repo, branch string) []*Schedule {
	var found []*Schedule
	it := tx.schedules.Root().Iterator()
	it.SeekPrefix(nameKey(repo, branch, ""))
	for _, s, ok := it.Next(); ok; _, s, ok = it.Next() {
		found = append(found, s)
	}
	return found
}

// newerBuildPlanned reports whether a newer build has already defined the branch's schedules. Its plan may have had
// no schedules.
func (tx *txn) newerBuildPlanned(b *Build, old []*Schedule) bool {
	if len(old) > 0 {
		return old[0].Build > b.ID // all come from the same build
	}
	it := tx.builds.Root().ReverseIterator()
	for _, o, ok := it.Previous(); ok && o.ID > b.ID; _, o, ok = it.Previous() {
		if o.Commit.Repo != b.Commit.Repo || o.Commit.Ref != b.Commit.Ref || !definesSchedules(o) {
			continue
		}
		if plan, ok := tx.jobs.Get(JobID{Build: o.ID}.key()); ok && plan.Status == Passed {
			return true
		}
	}
	return false
}

func (tx *txn) fireSchedule(c *FireSchedule) Result {
	key := scheduleKey(c.Repo, c.Branch, &c.Spec)
	old, ok := tx.schedules.Get(key)
	if !ok || !c.Due.After(old.Last) {
		return Result{}
	}
	if c.Due.Sub(tx.now) > largeStep && tx.version >= stateversion.SafeDefaults && len(tx.setBacks) > 0 {
		return Result{} // the clock was set back after the leader's decision
	}

	next := *old
	next.Last = c.Due
	tx.schedules.Insert(key, &next)
	if !tx.repoEnabled(c.Repo) || c.Spec.Workflow != "" && !isTrue(tx.setting(c.Repo, settingWorkflows)) {
		return Result{}
	}

	commit := old.BuildCommit()
	if tx.version < stateversion.Outcomes {
		commit.Base = old.Commit.Base
	}
	result := tx.addBuild(&AddBuild{Key: c.Key(), Commit: commit, Inputs: c.Spec.Inputs})
	if errors.Is(result.Err, ErrQueueFull) { // the due time is handled, so the leader does not propose it again
		tx.audit(AuditEvent{Did: AuditScheduleSkipped, By: ByClock, On: c.Branch, Repo: c.Repo})
		return Result{}
	}
	mayRepeat := !c.Due.After(tx.resumedAt) || tx.restoreUnconfirmed // it fired in the lost entries, or in the original
	if !result.Known && mayRepeat {
		tx.markInterrupted(result.Build)
	}
	tx.audit(AuditEvent{Did: AuditScheduleFired, By: ByClock, On: c.Branch, Repo: c.Repo, Build: result.Build})
	return result
}
