package fsm

// This file moves the state's time, and repairs the stored times that would block or delete something after a jump.
// Dates that only record the past stay as they are.

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	// maxClockSkew is how far a command's time may be behind the state's without moving it. Commands can overtake each
	// other, and the clocks of two leaders differ a little.
	maxClockSkew = time.Minute
	// largeStep is the step back up to which a schedule waits for the clock, so that no due time repeats.
	largeStep = 3 * time.Hour

	setBackMemory = 30 * 24 * time.Hour // after that, a step back counts as a correction
	maxSetBacks   = 16
)

// setTime moves the state's time to the proposer's clock. Before state version 12, it never moves back.
func (tx *txn) setTime(at time.Time) {
	tx.at = at
	before := tx.now

	switch {
	case at.After(before):
		tx.now = at
		if at.Sub(before) > largeStep {
			tx.endSetBacks(before)
		}
	case before.Sub(at) > maxClockSkew && !at.IsZero() && tx.version >= stateversion.SafeDefaults:
		tx.now = at
		if before.Sub(at) > largeStep {
			kept := tx.setBacks[max(0, len(tx.setBacks)+1-maxSetBacks):]
			tx.setBacks = append(slices.Clip(kept), setBack{From: before, To: at})
		}

		tx.rewindSchedules()
		tx.rewindCaches()
		tx.rewindPools()
		tx.rewindIssuerKeys()
	}
}

// rewind sets a time that is in the future to the present.
func (tx *txn) rewind(t *time.Time) {
	if t.After(tx.now) {
		*t = tx.now
	}
}

func (tx *txn) rewindSchedules() {
	for _, s := range collect(&tx.schedules, nil) {
		if s.Last.Sub(tx.now) > largeStep {
			tx.setLastDue(*s, tx.now)
		}
	}

	if tx.resumedAt.Sub(tx.now) > largeStep { // scheduled deployments would need an approval until then
		tx.resumedAt = tx.now
	}
}

func (tx *txn) setLastDue(s Schedule, last time.Time) {
	s.Last = last
	tx.schedules.Insert(scheduleKey(s.Repo, s.Branch, &s.Spec), &s)
}

// rewindCaches makes caches and reusable results older than all later ones. Caches keep their order, because a prefix
// restores the newest.
func (tx *txn) rewindCaches() {
	caches := slices.DeleteFunc(collect(&tx.caches, nil), func(e *CacheEntry) bool { return !e.UsedAt.After(tx.now) })
	slices.SortStableFunc(caches, func(a, b *CacheEntry) int { return b.SavedAt.Compare(a.SavedAt) })
	for i, e := range caches {
		next := *e
		next.UsedAt = tx.now
		if e.SavedAt.After(tx.now) {
			next.SavedAt = tx.now.Add(-time.Duration(i + 1))
		}
		tx.caches.Insert(nameKey(e.Repo, e.Scope, e.Key), &next)
	}

	for _, r := range collect(&tx.results, nil) {
		if r.UsedAt.After(tx.now) {
			tx.useResult(r.key(), nil)
		}
	}
}

// rewindPools restarts the timeouts of idle and starting machines.
func (tx *txn) rewindPools() {
	for _, n := range collect(&tx.nodes, nil) {
		if n.Worker != nil && n.Worker.IdleSince.After(tx.now) {
			next := *n
			next.Worker = new(*n.Worker)
			next.Worker.IdleSince = tx.now
			tx.nodes.Insert([]byte(n.ID), &next)
		}
	}

	tx.pools = slices.Clone(tx.pools)
	for i, old := range tx.pools {
		p := *old
		tx.rewind(&p.Status.FailedAt)

		p.Machines = slices.Clone(p.Machines)
		for m := range p.Machines {
			tx.rewind(&p.Machines[m].RequestedAt)
		}
		tx.pools[i] = &p
	}
}

func (tx *txn) rewindIssuerKeys() {
	tx.issuerKeys = slices.Clone(tx.issuerKeys)
	for i := range tx.issuerKeys {
		tx.rewind(&tx.issuerKeys[i].RetiredAt)
	}
}

// endSetBacks handles a jump forward from the given time, if it undoes a step back.
func (tx *txn) endSetBacks(before time.Time) {
	jump := tx.now.Sub(before)

	for i, b := range slices.Backward(tx.setBacks) {
		isOpen := b.Jump == 0 && before.Before(b.From) && before.Sub(b.To).Abs() < setBackMemory
		if !isOpen || jump < b.From.Sub(b.To)-largeStep {
			continue
		}

		b.Until = before
		b.Jump = jump
		tx.setBacks = slices.Clone(tx.setBacks)
		tx.setBacks[i] = b

		tx.extendArtifacts(b)

		handled := b.From
		tx.rewind(&handled)
		for _, s := range collect(&tx.schedules, nil) {
			if s.Last.Before(handled) {
				tx.setLastDue(*s, handled)
			}
		}
		return
	}
}

// extendArtifacts gives the artifacts that were saved during b their whole lifetime.
func (tx *txn) extendArtifacts(b setBack) {
	isMisdated := func(a Attempt) bool {
		return a.Artifacts != nil && !a.Artifacts.ExpireAt.IsZero() && b.covers(a.EndedAt)
	}

	for _, j := range collect(&tx.jobs, nil) {
		if !slices.ContainsFunc(j.Attempts, isMisdated) {
			continue
		}

		next := *j
		next.Attempts = slices.Clone(j.Attempts)
		for i, a := range j.Attempts {
			if isMisdated(a) {
				artifacts := *a.Artifacts
				artifacts.ExpireAt = artifacts.ExpireAt.Add(b.Jump)
				next.Attempts[i].Artifacts = &artifacts
			}
		}
		tx.putJob(&next)
	}
}
