package fsm

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// branchUpdate applies one build to the record of its branch.
type branchUpdate struct {
	*branchRecord
	tx    *txn
	build *Build
	at    position
	jobs  []*Job
}

// updateBranch records the jobs of a build that have ended since the last call, and its result so far.
func (tx *txn) updateBranch(id BuildID) {
	var ended []uint32
	tx.endedJobs = slices.DeleteFunc(tx.endedJobs, func(j JobID) bool {
		if j.Build == id {
			ended = append(ended, j.Seq)
		}
		return j.Build == id
	})

	b, ok := tx.builds.Get(id.key())
	if !ok || tx.version < stateversion.SafeDefaults {
		return
	}

	for _, seq := range ended {
		j, _ := tx.jobs.Get(JobID{Build: id, Seq: seq}.key())
		tx.findPushes(j)
	}
	if !b.isOfBranch() {
		return
	}

	u := tx.newBranchUpdate(b)
	for _, seq := range ended {
		u.recordPlan(u.jobs[seq])
	}
	for _, seq := range ended {
		u.recordResult(u.jobs[seq])
		u.recordCommits(u.jobs[seq])
	}
	u.finish()

	if len(ended) > 0 { // a finished build does not change
		u.warnOfKeptFailures()
	}
}

func (tx *txn) newBranchUpdate(b *Build) branchUpdate {
	return branchUpdate{tx.branchOf(&b.Commit), tx, b, tx.positionOf(b), collect(&tx.jobs, b.ID.key())}
}

// needsOf returns the direct dependencies of j. While a plan job adds its jobs, it omits those that are not stored yet.
func (u branchUpdate) needsOf(j *Job) (needs []*Job) {
	for _, seq := range j.Needs {
		if int(seq) < len(u.jobs) {
			needs = append(needs, u.jobs[seq])
		}
	}
	return needs
}

// finish applies the build's result so far, and stores the record.
func (u branchUpdate) finish() {
	u.settleChanges()
	u.recordPasses()
	u.postponeDeclined()
	u.postponeWithheld()
	u.dropReruns()
	u.suspendSkipped()
	u.store()
}

func (u branchUpdate) store() {
	if !u.modified {
		return
	}

	u.modified = false
	u.Updated = u.tx.nextBuild
	if _, existed := u.tx.branchRecords.Insert(u.key(), u.branchRecord); !existed {
		u.tx.evictBranchRecord(u.build.Commit.Repo)
	}
}

func (r *branchRecord) prepareChange() {
	if !r.modified {
		r.Plans, r.Jobs = slices.Clone(r.Plans), slices.Clone(r.Jobs)
		r.modified = true
	}
}

// modify returns an entry that the caller may change, and adds it if there is room.
func (r *branchRecord) modify(name string) *branchJob {
	r.prepareChange()

	j := &branchJob{Name: name}
	if i, found := r.find(name); found {
		*j = *r.Jobs[i]
		r.Jobs[i] = j
	} else if len(r.Jobs) < maxRecordedJobs {
		r.Jobs = slices.Insert(r.Jobs, i, j)
	}
	return j
}

// isPush reports whether the build is or retries a push.
func (u branchUpdate) isPush() bool { return u.build.Commit.Event == EventPush }

// recordPlan records the jobs that a plan job has added to the newest push. It ignores other jobs.
func (u branchUpdate) recordPlan(plan *Job) {
	b := u.build
	if plan.Kind != KindPlan || !u.isPush() || b.RefState != RefCurrent {
		return
	}

	name := plan.planName()
	last, planned := u.plan(name)
	if u.at.Build < max(last.Build, u.DeletedAt) || b.RetryOf == 0 && !b.IsPush() {
		return
	}

	if plan.Status != Passed {
		if len(u.Plans) == 0 && (u.Unplanned.Build == 0 || u.at.Build < u.Unplanned.Build) {
			u.prepareChange()
			u.Unplanned = position{u.at.Build, b.Commit.Before}
		}
		return
	}

	u.prepareChange()
	u.Unplanned = position{}
	u.Plans = slices.DeleteFunc(u.Plans, func(p branchPlan) bool { return p.Name == name })
	u.Plans = append(u.Plans[:min(len(u.Plans), maxRecordedJobs)], branchPlan{name, u.at})

	added := addedBy(plan, u.jobs)
	u.dropRemovedJobs(name, added)
	for _, j := range added {
		if old := u.job(j.recordName()); old != nil {
			recorded, _ := u.plan(old.Plan) // a newer push may have skipped the job without a follow-up plan
			if isRetry := last.Build == u.at.Build; isRetry || recorded.Build > u.at.Build && old.Changes.Postponed {
				continue
			}
		}

		spec, entry := j.declared().Spec, u.modify(j.recordName())
		entry.Plan, entry.Added = name, cmp.Or(entry.Added, u.at.Build)
		if spec.Workflow != nil {
			entry.Workflow = spec.Pipeline
		}

		hasNewChanges := !isUnchanged(spec.Changes) && (!spec.Changes.Unrelated || !entry.Known)
		if spec.Workflow == nil && (hasNewChanges || entry.Changes.Postponed) {
			entry.ChangedIn = u.at.Build
		}
		if !isUnchanged(spec.Changes) && !spec.Changes.Unrelated {
			entry.recordOwnChanges(b)
		}

		isOfFilteredWorkflow := spec.Workflow != nil && (plan.hasChanges() || spec.Changes.Unrelated)
		entry.Filtered = entry.Filtered || j.hasChanges() || isOfFilteredWorkflow
		entry.OnPush = entry.OnPush || spec.Workflow == nil && (entry.Filtered || spec.Skip == "")
		entry.Known = entry.Known || entry.OnPush || spec.Workflow != nil || !planned
		if spec.Changes.Unchecked {
			entry.Known, entry.OnPush = false, false
		}
		if !spec.Changes.Carried || entry.Since == 0 {
			entry.Until = u.at.Build
		}
		u.recordInherited(entry, spec, name == "" && !planned)
		entry.setChanges(spec.Changes, u.at.Build, 0)
	}
}

func (j *branchJob) setChanges(c pipeline.Changes, push, settledBy BuildID) {
	j.Changes, j.SettledBy = c, settledBy
	j.Since = cmp.Or(j.Since, push)
	if isUnchanged(c) {
		j.Since = 0
	}
}

func isUnchanged(c pipeline.Changes) bool { return !c.All && len(c.Paths) == 0 && len(c.Steps) == 0 }

// hasChanges reports whether a path filter of the job or of a step has matched.
func (j *Job) hasChanges() bool {
	spec := j.declared().Spec
	return spec != nil && (spec.Changes.All || len(spec.Changes.Paths) > 0)
}

// isInvalidWorkflow reports whether j is the only job of a workflow that cannot start.
func (j *Job) isInvalidWorkflow() bool {
	w := j.workflow()
	return w != nil && w.Failure != "" && w.Title == w.File
}

// dropRemovedJobs deletes the jobs that a plan no longer has, and those that they would add. A failure stays until the
// push has a result. So does a workflow that its path filter may have kept from starting.
func (u branchUpdate) dropRemovedJobs(plan string, added []*Job) {
	names, started := make(map[string]bool, len(added)), make(map[string]bool)
	for _, j := range added {
		names[j.recordName()] = true
		started[j.pipeline()] = !j.isInvalidWorkflow()
	}
	mayReturn := func(name string) bool {
		return slices.ContainsFunc(added, func(j *Job) bool { return j.mayAdd(name) })
	}

	held := u.tx.heldWorkflows(u.branchRecord, u.at)
	for _, j := range slices.Clone(u.Jobs) {
		isRemoved := !names[j.Name] && (j.Plan == plan || plan == "" && !mayReturn(j.Name))
		isIdle := j.Workflow != "" && !started[j.Workflow]

		switch {
		case !isRemoved, isIdle && u.tx.SentByApp(&u.build.Commit): // such a push starts no workflow
		case isIdle && (j.Changes.Postponed || slices.Contains(held, j.Workflow)):
		case j.Rerun == nil && !(isIdle && j.Filtered):
			i, _ := u.find(j.Name)
			u.Jobs = slices.Delete(u.Jobs, i, i+1)
		case !isUnchanged(j.Changes):
			u.modify(j.Name).setChanges(pipeline.Changes{}, 0, 0)
		}
	}

	if plan == "" {
		u.Plans = slices.DeleteFunc(u.Plans, func(p branchPlan) bool { return p.Name != "" && !mayReturn(p.Name) })
	}
}
