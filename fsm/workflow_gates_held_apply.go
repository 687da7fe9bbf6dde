package fsm

// This file applies a workflow's concurrency groups to the holders that only await an approval. Such a holder has no claim
// unless one of its jobs has run. It cancels nothing that runs, because it may never be approved.

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// awaitsOnlyApproval reports whether a job of a holder is held, and none is queued or placed.
func (tx *txn) awaitsOnlyApproval(c contender) bool {
	jobs := tx.members(c)
	isActive := func(j *Job) bool { return j.Status != Held && j.Status != Blocked }
	return tx.version >= stateversion.SafeDefaults && len(jobs) > 0 && !slices.ContainsFunc(jobs, isActive) &&
		slices.ContainsFunc(jobs, func(j *Job) bool { return j.Status == Held })
}

// contenderAt returns the claim that the holder of j has or would have at a gate.
func (tx *txn) contenderAt(j *Job, g gate) contender {
	b := tx.buildOf(j)
	return contender{groupClaim{Name: g.name, Holder: g.holder, CancelInProgress: g.cancel, Level: tx.policy().trust(b)}, b}
}

// wasReopened reports whether a user has retried the job within its build.
func (j *Job) wasReopened() bool {
	return slices.ContainsFunc(j.EarlierRuns, func(r earlierRun) bool { return r.Key != "" })
}

// replaceHeld applies cancel-in-progress between j and the other builds at a gate, if the older one awaits approval.
func (tx *txn) replaceHeld(j *Job, g gate) {
	if tx.version < stateversion.SafeDefaults || g.limit > 0 {
		return
	}

	for _, other := range collect(&tx.groups, workflowGroupKey(g.name)) {
		switch {
		case other.Repo != j.Repo:
		case other.ID.Build < j.ID.Build && other.Status == Held:
			tx.replaceIfHeld(other.ID, j.ID, g.name)
		case other.ID.Build > j.ID.Build && j.Status == Held:
			tx.replaceIfHeld(j.ID, other.ID, g.name)
		}
	}
}

func (tx *txn) replaceIfHeld(olderID, newerID JobID, group string) {
	older, _ := tx.jobs.Get(olderID.key())
	newer, _ := tx.jobs.Get(newerID.key())
	if older.Status != Held || older.wasReopened() || !newer.competes() {
		return
	}

	inGroup := func(j *Job) contender {
		gates := j.gates()
		return tx.contenderAt(j, gates[slices.IndexFunc(gates, func(g gate) bool { return g.limit == 0 && g.name == group })])
	}
	held, next := inGroup(older), inGroup(newer)
	if next.CancelInProgress && tx.awaitsOnlyApproval(held) && tx.mayReplaceClaim(next, held) {
		tx.replaceClaim(held, next)
	}
}

// yieldToRollback takes a group from a holder that only awaits approval, if a rollback waits for it. After its approval,
// that holder enters the group again.
func (tx *txn) yieldToRollback(repo, group string) {
	if tx.version < stateversion.SafeDefaults {
		return
	}

	isRollback := func(j *Job) bool { return j.Status == Queued && tx.rollbackOf(j) != nil }
	all := tx.contenders(repo, group)
	for _, waiting := range all {
		if waiting.Granted || !slices.ContainsFunc(tx.members(waiting), isRollback) {
			continue
		}

		for _, c := range waiting.blockers(all) {
			if c.Level == waiting.Level && tx.awaitsOnlyApproval(c) {
				tx.releaseHeldClaims(c)
			}
		}
	}
}

// releaseHeldClaims releases c and the other groups of its jobs that only await approval. Keeping an inner group without
// the outer one could cause a deadlock.
func (tx *txn) releaseHeldClaims(c contender) {
	var gates []gate
	for _, j := range tx.members(c) {
		gates = append(gates, j.gates()...)
	}

	b, _ := tx.builds.Get(c.build.ID.key())
	var kept, released []groupClaim
	for _, claim := range b.Claims {
		if !claim.Matrix && slices.ContainsFunc(gates, claim.isFor) && tx.awaitsOnlyApproval(contender{claim, b}) {
			released = append(released, claim)
		} else {
			kept = append(kept, claim)
		}
	}

	tx.setClaims(b, kept)
	for _, claim := range released {
		tx.grantWaiting(b.Commit.Repo, claim.Name)
	}
}
