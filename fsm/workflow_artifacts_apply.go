package fsm

// The jobs of a workflow's run share their artifacts, and one can delete those of another.

import (
	"fmt"
	"slices"
)

// maxRunArtifacts limits the artifacts of one run of a workflow, because each assignment lists them.
const maxRunArtifacts = 2000

// jobsWithArtifacts returns the other jobs in the run of j's workflow whose last attempt has uploaded artifacts. The jobs
// of narwhal.yml count as one run.
func (tx *txn) jobsWithArtifacts(j *Job) []*Job {
	if j.stepRuntime() == nil {
		return nil
	}
	return slices.DeleteFunc(collect(&tx.jobs, j.ID.Build.key()), func(other *Job) bool {
		a, _ := other.Current()
		if a.Artifacts == nil || other.ID == j.ID || a.Artifacts.Uploaded() == nil {
			return true
		}
		return !other.workflow().SameRun(j.workflow())
	})
}

// limitRunArtifacts drops the artifacts of an outcome if they would exceed maxRunArtifacts.
func (tx *txn) limitRunArtifacts(j *Job, o *Outcome) {
	if o.Artifacts == nil {
		return
	}
	count := len(o.Artifacts.Named)
	for _, other := range tx.jobsWithArtifacts(j) {
		a, _ := other.Current()
		if kept := a.Artifacts.without(o.DeletedArtifacts); kept != nil {
			count += len(kept.Named)
		}
	}
	if count <= maxRunArtifacts {
		return
	}
	o.Artifacts, o.DeletedArtifacts = nil, nil
	if o.Status == Passed {
		o.Status, o.Cause = Errored, CauseConfig
		o.Message = fmt.Sprintf("the job passed, but its artifacts could not be saved: "+
			"a workflow's run can have at most %d; put more files into each", maxRunArtifacts)
	}
}

// deleteArtifacts applies the deletions of j's last attempt. An attempt that is retried deletes nothing, because the
// next one may need the artifacts.
func (tx *txn) deleteArtifacts(j *Job, ids []uint64) {
	if len(ids) == 0 {
		return
	}
	for _, other := range tx.jobsWithArtifacts(j) {
		a, _ := other.Current()
		if kept := a.Artifacts.without(ids); kept != a.Artifacts {
			next := *other
			next.Attempts = slices.Clone(other.Attempts)
			next.Attempts[len(next.Attempts)-1].Artifacts = kept
			tx.putJob(&next)
		}
	}
}

// without returns a if it has none of the IDs, and nil if it has no others. The archive keeps the deleted files.
func (a *Artifacts) without(ids []uint64) *Artifacts {
	kept := Artifacts{Archive: a.Archive, ExpireAt: a.ExpireAt}
	for _, named := range a.Named {
		if !slices.Contains(ids, named.ID) {
			kept.Named, kept.Files, kept.Bytes = append(kept.Named, named), kept.Files+named.Files, kept.Bytes+named.Bytes
		}
	}
	switch len(kept.Named) {
	case len(a.Named):
		return a
	case 0:
		return nil
	}
	return &kept
}

// Uploaded returns the names of the artifacts if an action has uploaded any of them, and otherwise nil. Readers must
// select these names, because the archive can also contain artifacts that a later job has deleted.
func (a *Artifacts) Uploaded() (names []string) {
	if !slices.ContainsFunc(a.Named, func(named NamedArtifact) bool { return named.ID != 0 }) {
		return nil
	}

	for _, named := range a.Named {
		names = append(names, named.Name)
	}
	return names
}
