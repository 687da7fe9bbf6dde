package fsm

// mayTake finds the build of which a new one is to take over what has passed.
func (tx *txn) mayTake(id BuildID) (*Build, error) {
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
func (tx *txn) takeOver(b, old *Build) bool {
	if plan, ok := tx.jobs.Get(JobID{Build: old.ID}.key()); !ok || plan.Status != Passed {
		return false
	}
	stands := make(map[uint32]bool)
	var taken, open []*Job
	for seq := range old.Jobs {
		was, _ := tx.jobs.Get(JobID{Build: old.ID, Seq: seq}.key())
		if tx.stands(was, stands) && was.Status != Skipped { // who is skipped comes to the same again
			taken = append(taken, was)
		} else {
			open = append(open, was)
		}
	}
	next := *b
	next.Jobs, next.Open = old.Jobs, uint32(len(open))
	next.Warnings = old.Warnings
	tx.putBuild(&next)
	tx.markBuild(&next, TurnPlanned)
	for _, was := range taken { // before those that may need them
		tx.takeJob(b.ID, was)
	}
	for _, was := range open {
		tx.join(&next, &Job{
			ID: JobID{Build: b.ID, Seq: was.ID.Seq}, Name: was.Name, Kind: was.Kind, Repo: was.Repo,
			Spec: was.Spec, Needs: was.Needs, Priority: was.Priority,
		})
	}
	tx.enterGroups(b.ID)
	tx.stirred = append(tx.stirred, b.ID)
	return true
}

// takeJob has a build hold a job as it ended in another. Nobody is told of it: it did not
// run once more.
func (tx *txn) takeJob(b BuildID, was *Job) {
	j := *was
	j.ID.Build = b
	if j.TakenFrom == nil {
		j.TakenFrom = &was.ID
	}
	tx.putJob(&j)
	tx.markJob(&j, TurnTaken)
}

// stands reports whether a job would come to the same if what failed were run again: it
// passed, or was skipped, and so it is with all that it needs. A job that ran because
// another failed does not stand, and neither does one whose artifacts have expired.
// known is what was found out before.
func (tx *txn) stands(j *Job, known map[uint32]bool) bool {
	if yes, ok := known[j.ID.Seq]; ok {
		return yes
	}
	a, _ := j.Current()
	yes := j.Counts() || j.Status == Skipped
	if a.Artifacts != nil && !a.Artifacts.ExpireAt.IsZero() && !a.Artifacts.ExpireAt.After(tx.now) {
		yes = false
	}
	for _, seq := range j.Needs {
		need, ok := tx.jobs.Get(JobID{Build: j.ID.Build, Seq: seq}.key())
		yes = yes && ok && tx.stands(need, known)
	}
	known[j.ID.Seq] = yes
	return yes
}
