package fsm

// This file describes what the results on a branch mean for its next commit.
//
// A path filter compares with the commit at which its job last passed. The record holds the result of that comparison,
// one path for each filter that matched, up to the last planned push. A plan therefore needs one diff however many jobs
// it has, and a change still counts if it was partly deployed and then reverted.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// branchRecord holds the jobs that a branch has for pushes, and the others that have failed.
type branchRecord struct {
	Repo    RepoID  `json:"repo"`
	Host    string  `json:"host,omitempty"`
	Ref     string  `json:"ref"`
	Updated BuildID `json:"updated"` // State.nextBuild at the last change
	// DeletedAt is State.nextBuild at the last deletion of the branch. Earlier builds are those of another branch.
	DeletedAt BuildID `json:"deleted_at,omitempty"`
	// Decided is the newest push that has a result.
	Decided position `json:"decided,omitzero"`
	// Repaired is the newest commit at which a job with a path filter has passed after failing at an earlier one.
	Repaired position `json:"repaired,omitzero"`
	// Unplanned is set until a push has a plan. It has the first push, and the commit before that one.
	Unplanned position `json:"unplanned,omitzero"`

	JobPushes jobPushes `json:"job_pushes,omitzero"`

	Plans []branchPlan `json:"plans,omitempty"`
	Jobs  []*branchJob `json:"jobs,omitempty"` // ordered by name

	modified bool // the slices are copies
}

// position is a commit's place on its branch.
type position struct {
	Build BuildID `json:"build,omitempty"` // the build that made or found it the head, or 0
	SHA   string  `json:"sha,omitempty"`
}

func (p position) precedes(other position) bool { return p.SHA != other.SHA && p.Build < other.Build }

// branchPlan is the newest push in which a plan job has passed.
type branchPlan struct {
	Name string   `json:"name,omitempty"` // see planName
	At   position `json:"at"`
}

// branchJob is one job of a branch.
type branchJob struct {
	Name     string `json:"name"`               // from recordName
	Plan     string `json:"plan,omitempty"`     // the planName of the job that adds it
	Workflow string `json:"workflow,omitempty"` // its pipeline, if that is a workflow

	Known    bool `json:"known,omitempty"`    // its filters have seen all changes up to the last plan
	OnPush   bool `json:"on_push,omitempty"`  // a push has selected it or, in a workflow, has run or rejected it
	Filtered bool `json:"filtered,omitempty"` // a path filter has selected it

	// Added is the first push that had it.
	Added BuildID `json:"added,omitempty"`
	// Ran is the commit of its last real result.
	Ran position `json:"ran,omitzero"`
	// Changes holds what has changed since it last passed, beginning with the push Since. SettledBy is the build in
	// which it has passed for the last plan, or 0.
	Changes   pipeline.Changes `json:"changes,omitzero"`
	Since     BuildID          `json:"since,omitempty"`
	SettledBy BuildID          `json:"settled_by,omitempty"`
	// Until is the last push whose own changes are among Changes. A pass for that push or a later one settles them.
	Until BuildID `json:"until,omitempty"`
	// ChangedIn is the last push whose own changes its filters have matched, or for which it was new or postponed.
	ChangedIn BuildID `json:"changed_in,omitempty"`
	// PassedIn is, for a job without changes, the last push in which it and the jobs that require it have passed.
	PassedIn BuildID `json:"passed_in,omitempty"`
	// RestoredUntil is the first build since a restore whose own changes match the job's filters, and that is not Interrupted.
	// It is untilChanged while there is none, and 0 if there was no restore.
	RestoredUntil BuildID `json:"restored_until,omitempty"`
	// InheritedSince is set if all of Changes came from the default branch's record. It is their Since there.
	InheritedSince BuildID `json:"inherited_since,omitempty"`
	// Rerun is set if its last run has failed, or has deployed an older commit.
	Rerun *rerun `json:"rerun,omitempty"`
}

// rerun makes the next push run a job, even if no file has changed.
type rerun struct {
	Result   *jobRecord       `json:"result"`
	At       position         `json:"at"`
	Changes  pipeline.Changes `json:"changes,omitzero"`   // that its filters saw
	Needs    []string         `json:"needs,omitempty"`    // the jobs without which it cannot run
	Filtered bool             `json:"filtered,omitempty"` // it or one of those has a path filter
	Refused  bool             `json:"refused,omitempty"`  // it never started, so a condition that excludes it is a fix
	Gated    bool             `json:"gated,omitempty"`    // it or a dependency may have needed an approval
	Step     string           `json:"step,omitempty"`     // the stepDigest of the step that has failed, if that is known

	// FollowsPush is set if the job has failed for another event, and has not passed since it failed for a push.
	FollowsPush bool `json:"follows_push,omitempty"`
	// Dormant is set once a condition has skipped the job in spite of the rerun. The failure then starts no jobs.
	Dormant bool `json:"dormant,omitempty"`
	// SkippedIn is the workflow that has the skipped job, if its file was renamed.
	SkippedIn string `json:"skipped_in,omitempty"`
	// IdleAt is the last push in which only a path filter has kept that workflow from starting.
	IdleAt BuildID `json:"idle_at,omitempty"`
}

// isOfPush reports whether r, which may be nil, is or continues the failure of a push.
func (r *rerun) isOfPush() bool {
	return r != nil && r.Result.hasFailed() && (r.Result.Event == EventPush || r.FollowsPush)
}

func (r *branchRecord) key() []byte { return recordKey(r.Repo, r.Host, r.Ref) }

// isOfBranch reports whether the results of b count for its branch.
func (b *Build) isOfBranch() bool {
	c := &b.Commit
	isOnRef := b.RefState == RefCurrent || b.RefState == RefBehind
	return isOnRef && c.Branch() != "" && c.Event != EventPullRequest && c.Activity == nil && c.Bundle == "" && !c.fromFork()
}

// retriesOlderCommit reports whether b repeats a build of a commit that is no longer the head.
func (b *Build) retriesOlderCommit() bool { return b.RetryOf != 0 && b.RefState == RefBehind }

// branchOf returns a copy of the record of c's branch, or an empty one.
func (tx *txn) branchOf(c *Commit) *branchRecord {
	r := &branchRecord{Repo: tx.repoID(c.Repo), Host: c.host(), Ref: c.Ref}
	if old, ok := tx.branchRecords.Get(r.key()); ok {
		*r = *old
	}
	return r
}

func (tx *txn) positionOf(b *Build) position {
	id := originOf(tx.builds.Get, b)
	origin, ok := tx.builds.Get(id.key())
	if ok && b.RefState == RefBehind && origin.RefState != RefCurrent {
		id = origin.HeadAt
	}
	return position{id, b.Commit.SHA}
}

// planName identifies a plan job in its build. It is empty for the first one.
func (j *Job) planName() string {
	if j.ID.Seq == 0 {
		return ""
	}
	return j.recordName()
}

// plan returns the last push in which a plan job has passed. ok is false if there is none.
func (r *branchRecord) plan(name string) (at position, ok bool) {
	if i := slices.IndexFunc(r.Plans, func(p branchPlan) bool { return p.Name == name }); i >= 0 {
		return r.Plans[i].At, true
	}
	return at, false
}

func (r *branchRecord) find(name string) (i int, found bool) {
	return slices.BinarySearchFunc(r.Jobs, name, func(j *branchJob, name string) int { return strings.Compare(j.Name, name) })
}

// job returns the entry with a name, or nil.
func (r *branchRecord) job(name string) *branchJob {
	if i, found := r.find(name); found {
		return r.Jobs[i]
	}
	return nil
}

// failures returns the results of the jobs that have not passed since they failed.
func (r *branchRecord) failures() (results []*jobRecord) {
	for _, j := range r.Jobs {
		if j.Rerun != nil && j.Rerun.Result.hasFailed() {
			results = append(results, j.Rerun.Result)
		}
	}
	return results
}

// PathChanges returns what the path filters of a plan job see: the differences from each of bases, and
// pipeline.Facts.Pending. If the first base is empty, the commit is compared with baseBranch, or else everything matches.
// repair is a commit of baseBranch, and a further base unless it is an ancestor.
func (s *State) PathChanges(b *Build, plan *Job) (
	bases []string, baseBranch, repair string, pending map[string]pipeline.Changes,
) {
	tx, c := begin(s, s.index), b.Commit
	changes := pendingChanges{plan: plan, byName: make(map[string]pipeline.Changes)}
	if plan.IsFollowUp() && !plansGeneratedFile(plan.Placeholder) {
		changes.add(plan.Placeholder.Name, plan.Placeholder.Changes)
	}
	tx.addRetriedChanges(changes, b)
	if c.closesPullRequest() {
		tx.addPullRequestChanges(changes, &c)
	}
	if c.Event != EventPush {
		return []string{c.Before}, "", "", changes.byName
	}

	if s.version < stateversion.SafeDefaults { // nothing is stored yet
		tx.migrateResults(&c)
	}

	r, own := tx.branchOf(&c), tx.positionOf(b)
	last, planned := r.plan(plan.planName())
	bases, isNew := tx.basesOf(b, own, last)
	if first := r.Unplanned; first.Build != 0 && first.Build < own.Build && bases[0] != "" { // it may be archived
		bases[0], isNew = first.SHA, first.SHA == ""
	}
	bases[0] = r.JobPushes.advance(bases[0], own)
	changes.addFailedWorkflows(r)

	switch {
	case planned && !b.retriesOlderCommit():
		changes.addRecord(tx.withoutHeldChanges(r.withoutPassedOn(tx.defaultBranchOf(c)), own), own, func(j *branchJob) bool { return j.Known })
		if last.Build < own.Build {
			changes.runUnknownJobs()
		}
	case !planned && isNew && c.Ref != tx.defaultRef(c.Repo):
		base := tx.defaultBranchOf(c)
		repair = base.Repaired.SHA
		changes.addRecord(base.inherited(), own, (*branchJob).isKnownToNewBranches)
		changes.runUnknownJobs()
	}
	if base := tx.defaultRef(c.Repo); isNew && b.Commit.Ref != base {
		baseBranch = cutRef(base, "refs/heads/")
	}
	return bases, baseBranch, repair, changes.byName
}

// basesOf returns the last planned commit before b, and the later ones whose builds can still run jobs. isNew is true if
// b's branch has no such commit because it was just created.
func (tx *txn) basesOf(b *Build, own, last position) (bases []string, isNew bool) {
	bases = []string{b.Commit.Before}
	if last.Build >= own.Build {
		return bases, bases[0] == ""
	}

	earlier := pushesOf(tx.pushes.Root(), tx.builds.Get, &b.Commit, own.Build-1)
	isComplete := len(earlier) < recentPushes
	for _, push := range earlier {
		if push.ID <= last.Build || last.Build == 0 && bases[0] == "" {
			isComplete = true
			break
		}
		if push.RefState != RefCurrent && !push.awaitsCheck() {
			continue
		}

		bases[0] = push.Commit.Before
		if !push.Status.Terminal() || last.Build == 0 && push.Jobs > 1 {
			bases = append(bases, push.Commit.SHA)
		}
	}

	switch {
	case !isComplete && (last.Build == 0 || len(bases) > len(earlier)):
		return []string{""}, false
	case last.Build != 0:
		bases[0] = last.SHA
	}
	return bases, bases[0] == ""
}

// addRetriedChanges makes a retry run the same jobs, even if they have passed in another build since, or the pull
// request was merged.
func (tx *txn) addRetriedChanges(changes pendingChanges, b *Build) {
	for ok := true; ok && b.RetryOf != 0 && b.RetryOf < b.ID; b, ok = tx.builds.Get(b.RetryOf.key()) {
		jobs := collect(&tx.jobs, b.RetryOf.key())
		plan := jobNamed(jobs, changes.plan.recordName())
		if plan == nil || plan.Status != Passed {
			continue
		}

		for _, j := range addedBy(plan, jobs) {
			changes.add(j.declared().Name, j.declared().Spec.Changes)
		}
		return
	}
}

// addPullRequestChanges lets a clean-up see each change for which its pull request has run a job, even a reverted one.
func (tx *txn) addPullRequestChanges(changes pendingChanges, c *Commit) {
	for _, push := range tx.pushesOf(c) {
		each(tx.jobs.Root(), push.ID.key(), func(j *Job) {
			if j.hasChanges() && !push.Commit.Unverified {
				changes.add("", pipeline.Changes{Paths: j.declared().Spec.Changes.Paths})
			}
		})
	}
}

// addedBy returns the jobs that a plan job has added to jobs.
func addedBy(plan *Job, jobs []*Job) []*Job {
	return slices.DeleteFunc(slices.Clone(jobs[1:]), func(j *Job) bool { return j.Parent != plan.ID.Seq })
}

// pendingChanges collects the pipeline.Facts.Pending of a plan job.
type pendingChanges struct {
	plan   *Job
	byName map[string]pipeline.Changes
}

// add adds to the changes of a job, under the name that it has in its file.
func (p pendingChanges) add(name string, c pipeline.Changes) {
	name = strings.TrimPrefix(name, followUpName(""))
	switch spec := p.plan.Placeholder; {
	case spec == nil:
	case plansGeneratedFile(spec):
		name = strings.TrimPrefix(name, strings.TrimPrefix(spec.Name, followUpName(""))+"/")
	case spec.GeneratedBy != "":
		name = strings.TrimPrefix(name, spec.GeneratedBy+"/")
	}

	p.byName[name] = p.byName[name].Union(c)
}

// addRecord adds what the jobs of r have not passed for, unless it is from a later push than own.
func (p pendingChanges) addRecord(r *branchRecord, own position, isKnown func(*branchJob) bool) {
	add := func(j *branchJob, c pipeline.Changes) {
		if j != nil && j.Plan == p.plan.planName() && (isKnown(j) || c.Postponed) {
			p.add(j.Name, c)
		}
	}

	for _, j := range r.Jobs {
		if j.Since <= own.Build {
			add(j, j.Changes)
		} else {
			add(j, pipeline.Changes{})
		}

		if j.Rerun.startsJobs() && !own.precedes(j.Rerun.At) {
			add(j, j.Rerun.Changes.Union(pipeline.Changes{Rerun: true}))
			for _, name := range j.Rerun.Needs {
				add(r.job(name), pipeline.Changes{Rerun: true})
			}
		}
	}
}

// runUnknownJobs makes every filter of a job without a record match. A placeholder has decided that for its jobs.
func (p pendingChanges) runUnknownJobs() {
	if !p.plan.IsFollowUp() || plansGeneratedFile(p.plan.Placeholder) {
		p.byName[""] = pipeline.Changes{All: true}
	}
}
