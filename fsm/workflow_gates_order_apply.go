package fsm

// This file keeps the order of two builds in a workflow's concurrency group. The earlier one gets the group while the later
// one has not started, which the scheduler relies on after an outage. It is canceled if the later one has done its work.

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/refname"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// takeUnusedGrant makes a later build of own's ref wait for own, if it alone has the group and has not started. That build
// leaves its inner groups, which own may need too. before lists the claims as own has found them.
func (tx *txn) takeUnusedGrant(own contender, before []contender) {
	repo := own.build.Commit.Repo
	blockers := own.blockers(tx.contenders(repo, own.Name))
	if tx.version < stateversion.SafeDefaults || len(blockers) != 1 {
		return
	}

	c := blockers[0]
	wasGranted := slices.ContainsFunc(before, func(old contender) bool { return old.Granted && old.is(c) })
	isNext := wasGranted && slices.Contains(tx.newHolders, c.build.ID) // as on GitHub, a holder that has waited comes first
	if isNext || !c.build.succeeds(own.build) || !own.affects(c) {
		return
	}
	inner, unused := tx.unusedInnerGroups(c)
	if !unused {
		return
	}

	claims := slices.Clone(c.build.Claims)
	claims[c.build.claimIndex(c.gate())].Granted = false
	claims = slices.DeleteFunc(claims, func(claim groupClaim) bool { return slices.ContainsFunc(inner, claim.isFor) })
	tx.setClaims(c.build, claims)

	for _, g := range inner {
		tx.grantWaiting(repo, g.name)
	}
}

// succeeds reports whether b is a later build of the same ref, and not of an old commit that no user has asked for. All tags
// count as one ref. A workflow_run may deploy any commit, so it is compared only with others.
func (b *Build) succeeds(earlier *Build) bool {
	c, other := &b.Commit, &earlier.Commit
	sameRef := earlier.RefState != RefOff && refname.Series(c.Ref) == refname.Series(other.Ref)
	isWanted := b.RefState == RefCurrent || c.Event == EventManual || b.RetryOf != 0
	return b.ID > earlier.ID && sameRef && isWanted && (c.run() == nil) == (other.run() == nil)
}

// unusedInnerGroups returns the groups that the jobs of a claim's holder enter after that claim's. unused is false if one
// of those jobs has run, or has reached an approval.
func (tx *txn) unusedInnerGroups(c contender) (inner []gate, unused bool) {
	for _, j := range collect(&tx.jobs, c.build.ID.key()) {
		gates := j.gates()
		i := slices.IndexFunc(gates, c.isFor)
		if i < 0 || j.Kind == KindPlan {
			continue
		}

		hasRun := slices.ContainsFunc(j.Attempts, func(a Attempt) bool { return a.FailedStart == "" })
		if hasRun || j.Status == Held || j.ApprovedBy != "" {
			return nil, false
		}
		inner = append(inner, slices.DeleteFunc(gates[i+1:], func(g gate) bool { return g.limit > 0 })...)
	}
	return inner, true
}

// yieldToEndedPush cancels the holder of own and reports true, if a newer push to its ref has already passed j in that
// group with cancel-in-progress. The newer push would have canceled the holder if they had met in the group.
func (tx *txn) yieldToEndedPush(j *Job, own contender) bool {
	p, b := tx.policy(), own.build
	if tx.version < stateversion.SafeDefaults || !b.IsPush() || tx.rollbackOf(j) != nil {
		return false
	}

	cancels := func(g gate) bool { return g.cancel && own.isFor(g) }
	for _, newer := range tx.pushesOf(&b.Commit) {
		if newer.ID <= b.ID {
			break
		}

		same := jobNamed(collect(&tx.jobs, newer.ID.key()), j.Name)
		hasPassed := same != nil && same.Status == Passed && slices.ContainsFunc(same.gates(), cancels)
		if !hasPassed || newer.Commit.SHA == b.Commit.SHA || !p.mayReplace(newer, b) || p.trust(b).outranks(p.trust(newer)) {
			continue
		}
		if tx.mayOmitEarlierWork(same) {
			continue
		}

		if !slices.ContainsFunc(tx.members(own), func(member *Job) bool { return !tx.mayStop(newer, same, b, member) }) {
			tx.replaceClaim(own, contender{own.groupClaim, newer})
			return true
		}
	}
	return false
}
