package fsm

// mayTake finds the build of which a new one is to take over what has passed.
func (tx *txn) rerunSource(id BuildID) (*Build, error) {
	old, ok := tx.builds.Get(id.key())
	switch {
	case !ok:
		return nil, ErrUnknownBuild
	case !old.Status.Terminal():
		return nil, ErrUnfinished
	case old.Status == Passed:
		return nil, ErrNoneFailed
	}
	return old, nil
}

// takeOver gives a new build the jobs of one that has ended. What has passed there is
// taken over with all that is known of it, the rest waits for what it needs, as after a
// plan. It reports false where not even the plan has passed.
func (tx *txn) reuseJobs(b, old *Build) bool {
	if plan, ok := tx.jobs.Get(JobID{Build: old.ID}.key()); !ok || plan.Status != Passed {
		return false
	}
	memo := make(map[uint32]bool)
	var reused, open []*Job
	for seq := range old.Jobs {
		src, _ := tx.jobs.Get(JobID{Build: old.ID, Seq: seq}.key())
		if tx.reusable(src, memo) && src.Status != Skipped { // who is skipped comes to the same again
			reused = append(reused, src)
		} else {
			open = append(open, src)
		}
	}
	next := *b
	next.Jobs, next.Open = old.Jobs, uint32(len(open))
	next.Warnings = old.Warnings
	tx.putBuild(&next)
	tx.recordBuild(&next, TimelinePlanned)
	for _, src := range reused { // before those that may need them
		tx.reuseJob(b.ID, src)
	}
	for _, src := range open {
		tx.addJob(&next, &Job{
			ID: JobID{Build: b.ID, Seq: src.ID.Seq}, Name: src.Name, Kind: src.Kind, Repo: src.Repo,
			Spec: src.Spec, Needs: src.Needs, Priority: src.Priority,
		})
	}
	tx.enterGroups(b.ID)
	tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)
	return true
}

// takeJob has a build hold a job as it ended in another. Nobody is told of it: it did not
// run once more.
func (tx *txn) reuseJob(b BuildID, src *Job) {
	j := *src
	j.ID.Build = b
	if j.TakenFrom == nil {
		j.TakenFrom = &src.ID
	}
	tx.putJob(&j)
	tx.recordJob(&j, TimelineReused)
}

// stands reports whether a job would come to the same if what failed were run again: it
// passed, or was skipped, and so it is with all that it needs. A job that ran because
// another failed does not stand, and neither does one whose artifacts have expired.
// known is what was found out before.
func (tx *txn) reusable(j *Job, memo map[uint32]bool) bool {
	if reuse, ok := memo[j.ID.Seq]; ok {
		return reuse
	}
	a, _ := j.Current()
	reuse := j.CountsAsPassed() || j.Status == Skipped
	if a.Artifacts != nil && !a.Artifacts.ExpireAt.IsZero() && !a.Artifacts.ExpireAt.After(tx.now) {
		reuse = false
	}
	for _, seq := range j.Needs {
		need, ok := tx.jobs.Get(JobID{Build: j.ID.Build, Seq: seq}.key())
		reuse = reuse && ok && tx.reusable(need, memo)
	}
	memo[j.ID.Seq] = reuse
	return reuse
}
