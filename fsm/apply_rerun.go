package fsm

// rerunSource returns the build whose failed jobs are to be re-run, or an error if it cannot be re-run.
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

// reuseJobs copies the jobs of the ended build old into the new build b. Passed jobs are reused with their results.
// The others wait for their dependencies, as they do after planning. It returns false if the plan job of old did not
// pass.
func (tx *txn) reuseJobs(b, old *Build) bool {
	if plan, ok := tx.jobs.Get(JobID{Build: old.ID}.key()); !ok || plan.Status != Passed {
		return false
	}
	memo := make(map[uint32]bool)
	var reused, open []*Job
	for seq := range old.Jobs {
		src, _ := tx.jobs.Get(JobID{Build: old.ID, Seq: seq}.key())
		if tx.reusable(src, memo) && src.Status != Skipped { // a skipped job is evaluated and skipped again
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
	for _, src := range reused { // first, because open jobs may depend on them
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

// reuseJob copies an ended job into build b. It emits no event, because the job did not run again.
func (tx *txn) reuseJob(b BuildID, src *Job) {
	j := *src
	j.ID.Build = b
	if j.TakenFrom == nil {
		j.TakenFrom = &src.ID
	}
	tx.putJob(&j)
	tx.recordJob(&j, TimelineReused)
}

// reusable reports whether a job's result stays valid when the failed jobs are re-run: the job and all its
// dependencies passed or were skipped. A job that ran because another failed is not reusable, and neither is a job
// whose artifacts have expired. memo caches the results by Seq.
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
