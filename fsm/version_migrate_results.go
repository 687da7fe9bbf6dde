package fsm

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// migrateResults creates the records of branches from the state's builds. If only is not nil, it creates just those that
// a plan of that commit reads. A commit needs no migration, because its builds are its results until it has a record.
func (tx *txn) migrateResults(only *Commit) {
	for _, b := range collect(&tx.builds, nil) {
		c := &b.Commit
		if !b.isOfBranch() || only != nil && (c.Repo != only.Repo || c.Ref != only.Ref && c.Ref != tx.defaultRef(c.Repo)) {
			continue
		}

		u := tx.newBranchUpdate(b)
		u.migratePlans()
		for _, j := range u.jobs {
			if j.TakenFrom == nil {
				u.recordResult(j.lastRealRun())
			}
		}
		u.finish()
	}
}

// migrateRecalled gives a branch the changes of a push that was archived before the branch had a record. It adds no
// failure, because a retry that has passed may still be archived.
func (tx *txn) migrateRecalled(b *Build) {
	if tx.version < stateversion.SafeDefaults || !b.isOfBranch() {
		return
	}

	u := tx.newBranchUpdate(b)
	if last, _ := u.plan(""); last.Build < u.at.Build {
		u.migratePlans()
		u.finish()
	}
}

// migratePlans records the plans of an existing build. Before state version 11, jobs did not record their changes, so a
// push that was or may be canceled counts as not planned.
func (u branchUpdate) migratePlans() {
	behind := u.tx.behindApproval(u.jobs)
	isInterrupted := func(j *Job) bool {
		group, grouped := j.Group()
		return !behind(j) && (j.CanceledBy != "" || grouped && group.CancelInProgress && !j.Status.Terminal())
	}
	if !slices.ContainsFunc(u.jobs, (*Job).hasChanges) && slices.ContainsFunc(u.jobs, isInterrupted) {
		return
	}

	for _, j := range u.jobs {
		u.recordPlan(j)
	}
}

// migrateServices fills in Environment.Jobs from the recorded deployments.
func (tx *txn) migrateServices() {
	for _, r := range collect(&tx.repos, nil) {
		for _, old := range r.Environments {
			if old.Current == nil {
				continue
			}

			passed := slices.DeleteFunc(slices.Clone(old.Deployments), func(d *Deployment) bool { return d.Status != Passed })
			slices.Reverse(passed)
			slices.SortStableFunc(passed, func(a, b *Deployment) int { return a.EndedAt.Compare(b.EndedAt) })

			env := *old
			for _, d := range append(passed, old.Current) {
				if b, ok := tx.builds.Get(d.Job.Build.key()); ok && d.History == nil {
					d = new(*d)
					d.History = b.History
				}
				env.setDeployed(d)
			}
			tx.putEnvironment(r.Name, &env)
		}
	}
}
