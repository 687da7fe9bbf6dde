package fsm

// This file has the permission to deploy an older commit.

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Rollback is a user's permission to deploy an older commit.
type Rollback struct {
	By string `json:"by"`
	// At is when it was requested. It covers the work that began before, and no later fix.
	At moment `json:"at,omitzero"`
	// From lists the commits that were deployed or being deployed then. It replaces At before state version 12.
	From []string `json:"from,omitempty"`
}

// newRollback returns the permission for a request, or nil if it is not a rollback.
func (tx *txn) newRollback(requested bool, repo, by string) *Rollback {
	r, ok := tx.repos.Get(nameKey(repo))
	if !requested || !ok || tx.version < stateversion.Outcomes {
		return nil
	}
	var from []string
	for _, env := range r.Environments {
		for _, d := range env.active() {
			from = append(from, d.SHA)
		}
	}
	slices.Sort(from)
	return &Rollback{By: by, At: tx.present(), From: slices.Compact(from)}
}

// allowRollback applies the rollback of the retry c to the jobs that it has reopened, and to those that wait for them.
func (tx *txn) allowRollback(reopened []*Job, c *AddBuild) {
	r := tx.newRollback(c.Rollback, c.Commit.Repo, c.By)
	if r == nil || len(reopened) == 0 {
		return
	}
	seqs := make([]uint32, len(reopened))
	for i, j := range reopened {
		seqs[i] = j.ID.Seq
	}
	covered := tx.jobsToRerun(tx.buildOf(reopened[0]), seqs...)
	for _, j := range collect(&tx.jobs, c.RetryOf.key()) {
		if covered[j.ID.Seq] && j.Status == Blocked {
			next := *j
			next.Rollback = r
			tx.putJob(&next)
		}
	}
}

// covers reports whether r, which may be nil, permits replacing d.
func (r *Rollback) covers(d *Deployment) bool {
	if r != nil && r.At == (moment{}) {
		return slices.Contains(r.From, d.SHA)
	}
	return r != nil && d.Began.precedes(r.At)
}

// rollbacksOf returns the permissions of a job, of the jobs that added it, and of its build. Each may be nil.
func rollbacksOf(get jobLookup, b *Build, j *Job) []*Rollback {
	if parent, ok := get(JobID{Build: j.ID.Build, Seq: j.Parent}.key()); ok && j.Parent != 0 {
		return append([]*Rollback{j.Rollback}, rollbacksOf(get, b, parent)...)
	}
	return []*Rollback{j.Rollback, b.Rollback}
}

// RollbackOf returns the latest rollback that a job belongs to, also through its source, or nil.
func (s *State) RollbackOf(j *Job) *Rollback {
	b, _ := s.Build(j.ID.Build)
	return rollbackOf(s.jobs.Get, b, j)
}

func (tx *txn) rollbackOf(j *Job) *Rollback { return rollbackOf(tx.jobs.Get, tx.buildOf(j), j) }

func rollbackOf(get jobLookup, b *Build, j *Job) *Rollback {
	for _, r := range rollbacksOf(get, b, j) {
		if r != nil && r.At != (moment{}) {
			return r
		}
	}

	if s := b.Source; s != nil {
		return s.Rollback
	}
	return nil
}

// rollbackOver returns the permission with which j may replace d, or nil. That of its source does not permit an older
// commit of j's own repository, unless the rollback has chosen that commit.
func (tx *txn) rollbackOver(j *Job, d *Deployment) *Rollback {
	b := tx.buildOf(j)
	for _, r := range rollbacksOf(tx.jobs.Get, b, j) {
		if r.covers(d) {
			return r
		}
	}

	if b.Source != nil && b.Source.Rollback.covers(d) && (b.followsRollback() || !b.olderThan(d, tx.pushesOf(&b.Commit))) {
		return b.Source.Rollback
	}
	return nil
}

// isForcedBack reports whether j is of the last push to its branch, which has removed a commit that j must not replace.
func (tx *txn) isForcedBack(env *Environment, j *Job) bool {
	b := tx.buildOf(j)
	pushes := tx.pushesOf(&b.Commit)
	if tx.version < stateversion.SafeDefaults || pushes.current() != b || b.Commit.Event != EventPush {
		return false
	}

	return slices.ContainsFunc(tx.newerDeployments(env, j), func(d *Deployment) bool {
		return d.Ref == b.Commit.Ref && pushes.lastPushOf(d.SHA) != 0 && tx.rollbackOver(j, d) == nil
	})
}

// isTaggedBack reports whether j is for the push or release of a tag, and must not replace the commit of an earlier tag.
// A lower version does not count, because the webhooks for several tags arrive in any order.
func (tx *txn) isTaggedBack(env *Environment, j *Job) bool {
	b := tx.buildOf(j)
	if tx.version < stateversion.SafeDefaults || b.Commit.Tag() == "" || b.Commit.Event == EventManual || b.RetryOf != 0 {
		return false
	}

	return slices.ContainsFunc(tx.newerDeployments(env, j), func(d *Deployment) bool {
		deployed := cutRef(d.Ref, "refs/tags/")
		isLater := deployed != "" && d.Job.Build < b.ID && !isLowerVersion(b.Commit.Tag(), deployed)
		return isLater && tx.rollbackOver(j, d) == nil
	})
}
