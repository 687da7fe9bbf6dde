package fsm

// This file numbers the runs of workflows. A plan reads the numbers, and only the plan knows which workflows start. So
// a new build reserves the next number of every workflow, and its plan keeps those that it uses. The numbers follow the
// order of the builds, whichever plan ends first. An unused number is skipped only if a later build has reserved one
// meanwhile.

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

const settingFirstRunNumber = "first-run-number"

// reserveRunNumbers returns the Numbering of the new build b, or nil if it runs no workflows.
func (tx *txn) reserveRunNumbers(b *Build) *jobspec.Numbering {
	r, ok := tx.repos.Get(nameKey(b.Commit.Repo))
	if !ok || tx.version < stateversion.SafeDefaults || !isTrue(tx.setting(r.Name, settingWorkflows)) {
		return nil
	}

	last := r.RunNumbers.Max(tx.lastReservation(r.Name))
	if setting, ok := tx.setting(r.Name, settingFirstRunNumber); ok {
		before, _ := jobspec.ParseFirstNumbers(setting.Value) // it was validated when it was set
		last = last.Max(before)
	}
	return &jobspec.Numbering{Reserved: last.Next(b.Commit.Workflow), Retried: tx.retriedRuns(b)}
}

// lastReservation returns the highest numbers that the unplanned builds of a repository have reserved.
func (tx *txn) lastReservation(repo string) jobspec.Counters {
	it := tx.live.Root().ReverseIterator()
	for key, _, ok := it.Previous(); ok; key, _, ok = it.Previous() {
		if b, found := tx.builds.Get(key); found && b.Numbering != nil && b.Commit.Repo == repo {
			return b.Numbering.Reserved
		}
	}
	return jobspec.Counters{}
}

// retriedRuns returns Numbering.Retried for the new build b. A retry with other inputs starts new runs.
func (tx *txn) retriedRuns(b *Build) map[string]jobspec.Identity {
	old, ok := tx.builds.Get(b.RetryOf.key())
	if !ok || !maps.Equal(b.Inputs, old.Inputs) {
		return nil
	}

	runs := make(map[string]jobspec.Identity)
	if old.Numbering != nil { // it has no plan
		for file, r := range old.Numbering.Retried {
			r.Attempt = max(r.Attempt, tx.lastAttempt(r.ID, file)) + 1
			runs[file] = r
		}
	}
	each(tx.jobs.Root(), old.ID.key(), func(j *Job) {
		if w := j.workflow(); w != nil && len(old.Runs) == 0 {
			runs[w.File] = jobspec.Identity{Number: uint64(originOf(tx.builds.Get, old)), Attempt: 2}
		}
	})
	for _, r := range old.Runs {
		runs[r.File] = jobspec.Identity{ID: r.ID, Number: r.Number, Attempt: tx.lastAttempt(r.ID, r.File) + 1}
	}

	if len(runs) == 0 {
		return nil
	}
	return runs
}

// lastAttempt returns the highest attempt of a run that a build of the state has or has reserved.
func (tx *txn) lastAttempt(id jobspec.RunID, file string) (attempt int) {
	if id == 0 {
		return 0
	}

	it := tx.builds.Root().ReverseIterator()
	for _, b, ok := it.Previous(); ok && uint64(b.ID) >= id.Build(); _, b, ok = it.Previous() {
		if n := b.Numbering; n != nil && n.Retried[file].ID == id {
			attempt = max(attempt, n.Retried[file].Attempt)
		}
		if i := slices.IndexFunc(b.Runs, func(r WorkflowRun) bool { return r.ID == id }); i >= 0 {
			attempt = max(attempt, b.Runs[i].Attempt)
		}
	}
	return attempt
}

// addRuns replaces the reservation of b with the runs of its plan. The caller must store b.
func (tx *txn) addRuns(b *Build, plan *pipeline.Pipeline) {
	if tx.version < stateversion.SafeDefaults {
		return
	}

	used := make(map[string]uint64)
	for i := range plan.Jobs {
		w := plan.Jobs[i].Workflow
		if w == nil || used[path.Base(w.File)] != 0 {
			continue
		}

		used[path.Base(w.File)] = cmp.Or(w.RunNumber, uint64(b.ID))
		if w.RunID != 0 && b.Numbering != nil {
			b.Runs = append(b.Runs, WorkflowRun{
				ID: w.RunID, Number: w.RunNumber, Attempt: max(b.Numbering.Retried[w.File].Attempt, 1),
				File: w.File, Name: w.Workflow, Title: w.RunName, Debug: b.Debug, Status: Queued,
			})
		}
	}
	b.Numbering = nil

	if old, ok := tx.repos.Get(nameKey(b.Commit.Repo)); ok && len(used) > 0 {
		r := *old
		r.RunNumbers = old.RunNumbers.Max(jobspec.Counters{Files: used})
		tx.putRepo(&r)
	}
}

// releaseRunNumbers removes the reservation of a build that ends without a plan. Its own retry still needs the runs
// that it has retried.
func (b *Build) releaseRunNumbers() {
	n := b.Numbering
	b.Numbering = nil
	if n != nil && len(n.Retried) > 0 {
		b.Numbering = &jobspec.Numbering{Retried: n.Retried}
	}
}

// migrateRunNumbers continues the numbers of the existing repositories after those of the builds so far, which their
// runs have had.
func (tx *txn) migrateRunNumbers() {
	for _, old := range collect(&tx.repos, nil) {
		r := *old
		r.RunNumbers.Floor = uint64(tx.nextBuild - 1)
		tx.putRepo(&r)
	}
}
