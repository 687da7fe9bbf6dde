package fsm

// This file records the failures and rollbacks of a branch, and decides when they end.

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// recordResult records a job that has ended.
func (u branchUpdate) recordResult(j *Job) {
	if u.onlyLacksApproval(j) {
		u.markOnPush(j)
	}
	if !isRealResult(j.Status) || j.Status == Passed && j.SkipsAllSteps() || j.hasFailed() && u.build.Unreported {
		return
	}

	u.followRename(j)
	old := u.job(j.recordName())
	if old == nil && !j.hasFailed() || u.build.Commit.Workflow != "" && !u.countsForPushes(old, j) {
		return
	}
	u.markOnPush(j)

	switch {
	case old != nil && u.hasOtherInputsThan(old.Rerun):
	case old != nil && u.at.precedes(old.Ran):
		if deploys := j.Environment() != "" || j.IsTrigger(); deploys && !old.Rerun.startsJobs() && j.Cause != CauseDenied {
			u.recordOlderDeployment(old, j)
		}
	case j.hasFailed():
		r := u.newRerun(j)
		last, _ := u.plan(u.jobs[j.Parent].planName()) // a later plan would have recorded or removed the job
		isKnown := old != nil || j.workflow() != nil && last.Build <= u.at.Build
		if !u.at.precedes(u.Decided) || r.Filtered && isKnown || u.headAwaits(r) {
			entry := u.modify(r.Result.Name)
			r.FollowsPush = !u.isPush() && entry.Rerun.isOfPush()
			entry.Ran, entry.Rerun = u.at, r
		}
	case old.Rerun == nil || u.isPush() && old.Rerun.At.precedes(u.at) || !newJobRecord(u.build, 0, j).omits(old.Rerun.Result):
		entry := u.modify(old.Name)
		entry.Ran, entry.Rerun = u.at, nil
		if r := old.Rerun; r != nil && r.Filtered && r.Result.hasFailed() && r.At.precedes(u.at) && u.Repaired.precedes(u.at) {
			u.Repaired = u.at
		}
	}
}

// hasOtherInputsThan reports whether r, which may be nil, is the failure of a push, and the build is not a push and has
// inputs. Those can select other work, such as another environment.
func (u branchUpdate) hasOtherInputsThan(r *rerun) bool {
	return r.isOfPush() && !u.isPush() && len(u.build.Inputs) > 0
}

// mayAwaitRenamed reports whether a failed job with a path filter is gone, and a job that was added since, and may have
// the step that failed, awaits approval or is postponed.
func (u branchUpdate) mayAwaitRenamed(r *rerun) bool {
	isFiltered := r.Filtered || !isUnchanged(r.Changes)
	if !isFiltered || !r.isOfPush() || jobNamed(u.jobs, r.Result.Name) != nil {
		return false
	}

	return slices.ContainsFunc(u.Jobs, func(entry *branchJob) bool {
		if entry.Ran != (position{}) || entry.Added <= r.At.Build {
			return false
		}

		waits := entry.Changes.Postponed && strings.HasPrefix(r.Result.Name, entry.Workflow+"/") // that may not have started
		if j := jobNamed(u.jobs, entry.Name); j != nil {
			waits = (u.isPostponed(j) || j.unreleased() && u.followsFilter(j)) && j.mayHaveStep(r.Step)
		}
		return waits && (r.Gated || !u.hasSuccessor(entry.Added))
	})
}

// stepDigest identifies a step across renames of its job: by its command, or else by its name.
func stepDigest(s pipeline.Step) string {
	sum := sha256.Sum256([]byte(cmp.Or(strings.Join(s.Command, "\n"), s.Name)))
	return hex.EncodeToString(sum[:8])
}

// failedStep returns the stepDigest of the first step that has failed the job, or "".
func (j *Job) failedStep() string {
	a, _ := j.Current()
	first := slices.IndexFunc(a.Steps, func(r StepResult) bool { return r.Status == Failed && !r.Allowed })
	if first < 0 || j.Spec == nil {
		return ""
	}

	i := slices.IndexFunc(j.Spec.Steps, func(s pipeline.Step) bool { return s.Name == a.Steps[first].Name })
	if i < 0 {
		return ""
	}
	return stepDigest(j.Spec.Steps[i])
}

// mayHaveStep reports whether the job has a step with a digest. It is true if either is unknown. A workflow's job that
// cannot run may have only one step, with its title.
func (j *Job) mayHaveStep(digest string) bool {
	spec := j.declared().Spec
	isSummarized := spec.Workflow != nil && len(spec.Steps) == 1 && strings.HasSuffix(spec.Workflow.Title, spec.Steps[0].Name)
	if digest == "" || spec.Deferred != nil || spec.Generate != nil || len(spec.Steps) == 0 || isSummarized {
		return true
	}
	return slices.ContainsFunc(spec.Steps, func(s pipeline.Step) bool { return stepDigest(s) == digest })
}

// hasSuccessor reports whether a push has added a job that follows a path filter and has run. That job is more likely the
// renamed one than a job of the same push that still waits.
func (u branchUpdate) hasSuccessor(push BuildID) bool {
	return slices.ContainsFunc(u.jobs, func(j *Job) bool {
		entry := u.job(j.recordName())
		return entry != nil && entry.Ran != position{} && entry.Added == push && u.followsFilter(j)
	})
}

// headAwaits reports whether the newest push that has a result has yet to run the job of a late failure.
func (u branchUpdate) headAwaits(r *rerun) bool {
	u.jobs = collect(&u.tx.jobs, u.Decided.Build.key())
	if len(u.jobs) == 0 { // it is archived; the record has no later result
		mayBeNewName := func(entry *branchJob) bool { return entry.Added > r.At.Build && entry.Ran == position{} }
		return r.isOfPush() && (u.job(r.Result.Name) != nil || slices.ContainsFunc(u.Jobs, mayBeNewName))
	}

	j := jobNamed(u.jobs, r.Result.Name)
	hidesJob := func(j *Job) bool { return j.isInvalidWorkflow() && strings.HasPrefix(r.Result.Name, j.pipeline()+"/") }
	if (u.leavesOut(r) || r.isOfPush() && slices.ContainsFunc(u.jobs, hidesJob)) && !u.hasPassedSince(r.Result.Name) {
		return true
	}
	return u.mayAwaitRenamed(r) || j != nil && (!j.Status.Terminal() || j.unreleased()) && u.followsFilter(j)
}

// followsFilter reports whether a path filter has selected j or one of its dependencies, in this build or an earlier one.
func (u branchUpdate) followsFilter(j *Job) bool {
	return u.isOrNeeds(j, func(j *Job) bool {
		entry := u.job(j.recordName())
		return j.hasChanges() || entry != nil && entry.Filtered
	})
}

// mayNeedApproval reports whether a job, one of its steps, or the build that it triggers can be held.
func (j *Job) mayNeedApproval() bool {
	isManual := func(s pipeline.Step) bool { return s.When.Manual }
	return j.Spec != nil && (j.NeedsApprover || j.Spec.When.Manual || j.IsTrigger() || slices.ContainsFunc(j.Spec.Steps, isManual))
}

// isOrNeeds reports whether j or one of its direct and indirect dependencies matches.
func (u branchUpdate) isOrNeeds(j *Job, matches func(*Job) bool) bool {
	var seen seqSet
	for queue := []*Job{j}; len(queue) > 0; queue = queue[1:] {
		if matches(queue[0]) {
			return true
		}

		for _, need := range u.needsOf(queue[0]) {
			if seen.add(need.ID.Seq) {
				queue = append(queue, need)
			}
		}
	}
	return false
}

func (u branchUpdate) recordOlderDeployment(old *branchJob, j *Job) {
	if old.Rerun != nil { // the failure stays
		u.resumeRerun(old)
		return
	}

	successor := *j
	successor.Name = old.Name

	r := u.newRerun(&successor)
	r.At = old.Ran
	r.Result.Allowed = true // it says nothing about the head
	u.modify(old.Name).Rerun = r
}

func (u branchUpdate) newRerun(j *Job) *rerun {
	r := &rerun{Result: newJobRecord(u.build, u.at.Build, j), At: u.at, Changes: pipeline.Changes{All: true}}
	r.Result.Message = ""
	r.Result.setGroups(j, u.jobs)
	r.Result.Groups = nil // only the name of its workflow or pipeline is needed
	r.Refused = j.Status == Errored && j.StartedAt.IsZero()
	r.Step = j.failedStep()
	r.Gated = u.isOrNeeds(j, (*Job).mayNeedApproval)
	if u.isPush() && j.ID.Seq != 0 {
		r.Changes = j.declared().Spec.Changes
	}

	own := u.job(r.Result.Name)
	if own == nil && j.workflow() != nil && u.isPush() { // the record lacks the jobs that an older push has added late
		first := u.job(u.firstPlanned(j).recordName())
		r.Filtered = first != nil && first.Filtered
	}
	if own == nil || !own.OnPush {
		return r
	}

	r.Filtered = own.Filtered
	required := make([]bool, len(u.jobs))
	markRequired(u.jobs, j.ID.Seq, required)
	for seq, other := range u.jobs {
		entry := u.job(other.recordName())
		if !required[seq] || entry == nil {
			continue
		}

		r.Filtered = r.Filtered || entry.Filtered
		if other.ID != j.ID && entry.Filtered {
			r.Needs = append(r.Needs, entry.Name)
		}
	}
	return r
}

// dropReruns ends the failures that a build with a result has made obsolete, because it no longer runs their jobs.
func (u branchUpdate) dropReruns() {
	b := u.build
	result := b.Result()
	decides := u.isPush() || len(u.Plans) == 0 && b.Commit.Workflow == "" && result != Skipped
	if !result.Terminal() || result == Canceled || u.jobs[0].Status != Passed {
		return
	}

	if decides && u.Decided.Build < u.at.Build && len(u.Plans)+len(u.Jobs) > 0 {
		u.prepareChange()
		u.Decided = u.at
	}

	for _, entry := range u.Jobs {
		switch r := entry.Rerun; {
		case r == nil:
		case decides && r.At.precedes(u.at) && !u.stillAwaits(r),
			result == Passed && r.At == u.at && r.Result.hasFailed() && hasNoJobFor(r.Result, u.jobs):
			u.modify(entry.Name).Rerun = nil
		case u.isPush() && r.At.precedes(u.at):
			u.suspendIfSkipped(entry)
		}
	}
}

// stillAwaits reports whether the build, which is of a newer commit, has not settled a failure. An approval that is
// missing counts only with a path filter, because any commit changes the files of other jobs.
func (u branchUpdate) stillAwaits(r *rerun) bool {
	if u.planLacks(r) || u.leavesIdle(r) {
		return true
	}

	isFailureOfPush := !r.Refused && r.isOfPush()
	postpones := func(j *Job) bool {
		if j.isInvalidWorkflow() {
			return strings.HasPrefix(r.Result.Name, j.pipeline()+"/")
		}
		return u.isPostponed(j) && j.standsFor(r.Result.Name)
	}
	if isFailureOfPush && slices.ContainsFunc(u.jobs, postpones) {
		return true
	}

	behind := u.tx.behindApproval(u.jobs)
	return u.leavesOut(r) || u.mayAwaitRenamed(r) || slices.ContainsFunc(u.jobs, func(j *Job) bool {
		mayFollowFailure := j.Status == Skipped && severity(u.build.Result()) > 0
		isOpen := !j.Status.Terminal() || j.Status == Canceled || j.Cause == CauseNeeds || mayFollowFailure
		isSame := j.recordName() == r.Result.Name || j.mayAdd(r.Result.Name)
		return isOpen && isSame && (r.Filtered || !behind(j) || u.followsFilter(j))
	})
}

// planLacks reports whether the path filters of the build's plan did not know about r.
func (u branchUpdate) planLacks(r *rerun) bool {
	plan, _ := u.jobs[0].Current()
	return r.Filtered && (r.Result.end().followsAssignment(plan) || u.build.retriesOlderCommit())
}

// isPostponed reports whether a condition that can hold for a later push keeps j from running for a change.
func (u branchUpdate) isPostponed(j *Job) bool {
	spec := j.declared().Spec
	return spec != nil && spec.Changes.Postponed && !u.isDisabled(j)
}

// rerunAfterRollback makes a branch deploy again if j, a rollback on another ref or of a merged job, has replaced
// its commit in env.
func (tx *txn) rerunAfterRollback(env *Environment, j *Job) {
	b := tx.buildOf(j)
	for _, old := range env.Jobs {
		c := b.Commit
		c.Ref = old.Ref
		isReplaced := old.JobName == j.Name && old.Ref != b.Commit.Ref || tx.mayBeMerged(j, old)
		if !isReplaced || old.SHA == c.SHA || tx.rollbackOf(j) == nil {
			continue
		}

		u := tx.newBranchUpdate(b)
		u.branchRecord = tx.branchOf(&c)
		if entry := u.job(old.JobName); entry != nil && !entry.Rerun.startsJobs() {
			u.recordOlderDeployment(entry, j)
			u.store()
		}
	}
}
