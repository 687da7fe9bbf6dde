package fsm

// This file applies GitHub's rules for concurrency groups. A group has one holder that runs and one that waits. A new
// holder replaces the one that waits, and with cancel-in-progress also the one that runs. Unlike at GitHub, the
// workflows of one build wait for each other: a path filter can add a workflow that the push itself would not start.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// settleGates releases the claims that a build no longer needs, and takes its queued jobs through their gates. The
// holders that already wait come first.
func (tx *txn) settleGates(id BuildID) {
	b, ok := tx.builds.Get(id.key())
	if !ok || tx.version < stateversion.Outcomes {
		return
	}
	tx.releaseClaims(b)
	for seq := range b.Jobs {
		for tx.advanceGate(JobID{Build: id, Seq: seq}) {
		}
	}

	b, _ = tx.builds.Get(id.key())
	for _, j := range tx.heldJobs(b) {
		for _, g := range j.gates() {
			tx.replaceHeld(j, g)
		}
	}
	for _, c := range b.Claims {
		if !c.Matrix {
			tx.yieldToRollback(b.Commit.Repo, c.Name)
		}
	}
}

func (tx *txn) releaseClaims(b *Build) {
	if len(b.Claims) == 0 {
		return
	}
	used := make(map[gate]bool)
	each(tx.jobs.Root(), b.ID.key(), func(j *Job) {
		if j.competes() {
			for _, g := range j.gates() {
				used[gate{name: g.name, holder: g.holder}] = true
			}
		}
	})
	unused := func(c groupClaim) bool { return !used[gate{name: c.Name, holder: c.Holder}] }
	if !slices.ContainsFunc(b.Claims, unused) {
		return
	}
	tx.setClaims(b, slices.DeleteFunc(slices.Clone(b.Claims), unused))
	for _, c := range b.Claims {
		if unused(c) && c.Granted && !c.Matrix {
			tx.grantWaiting(b.Commit.Repo, c.Name)
		}
	}
}

func (tx *txn) setClaims(b *Build, claims []groupClaim) {
	next := *b
	next.Claims = claims
	tx.putBuild(&next)
}

func (tx *txn) contenders(repo, name string) []contender {
	return contenders(tx.groups.Root(), tx.builds.Get, repo, name)
}

// grantWaiting grants the claims in a group that no longer have to wait: the highest trust level first, and then the
// oldest build.
func (tx *txn) grantWaiting(repo, name string) {
	all := tx.contenders(repo, name)
	for _, level := range []TrustLevel{TrustProtected, TrustRepository, TrustFork} {
		for i, c := range all {
			if c.Granted || c.Level != level || len(c.blockers(all)) > 0 {
				continue
			}
			all[i].Granted = true
			b, _ := tx.builds.Get(c.build.ID.key())
			claims := slices.Clone(b.Claims)
			claims[b.claimIndex(c.gate())].Granted = true
			tx.setClaims(b, claims)
			tx.newHolders = append(tx.newHolders, b.ID)
			tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)
		}
	}
}

// advanceGate makes a claim at the next gate of a queued job, and reports whether it did.
func (tx *txn) advanceGate(id JobID) bool {
	j, _ := tx.jobs.Get(id.key())
	if j.Status == Held && j.RunCanceled != nil { // see survivesCancel
		tx.stopJob(j, j.RunCanceled.By, j.RunCanceled.ReplacedBy)
	}
	if j.Status != Queued || j.workflow() == nil {
		return false
	}
	b := tx.buildOf(j)
	switch g, waits := b.nextGate(j); {
	case !waits || b.claimIndex(g) >= 0:
		return false
	case g.limit == 0:
		tx.enterGroup(j, g)
	case tx.groupView().hasFreeSlot(b, j, g):
		tx.setClaims(b, append(slices.Clip(b.Claims), groupClaim{Name: g.name, Holder: g.holder, Matrix: true, Granted: true}))
	default:
		return false
	}
	return true
}

// enterGroup adds the claim of j's holder to a group, or ends j. The result does not depend on which of two builds
// reaches the group first: the older one is replaced, unless a user has retried its job since.
func (tx *txn) enterGroup(j *Job, g gate) {
	b := tx.buildOf(j)
	own := tx.contenderAt(j, g)
	others := tx.contenders(j.Repo, g.name)
	retried := j.wasReopened()
	if !retried && tx.yieldToEndedPush(j, own) {
		return
	}

	for _, c := range others {
		if c.build.ID > b.ID && !retried && (!c.Granted || c.CancelInProgress) && tx.mayReplaceClaim(c, own) {
			tx.replaceClaim(own, c)
			return
		}
	}
	for _, c := range others {
		if c.build.ID <= b.ID && (!c.Granted || g.cancel) && tx.mayReplaceClaim(own, c) {
			tx.replaceClaim(c, own)
		}
	}
	tx.replaceHeld(j, g)
	for _, c := range others { // those that have ended at once must not make own wait
		other, _ := tx.builds.Get(c.build.ID.key())
		tx.releaseClaims(other)
	}
	if j, _ = tx.jobs.Get(j.ID.key()); j.Status != Queued {
		return
	}
	if !retried {
		tx.takeUnusedGrant(own, others)
	}

	blockers := own.blockers(tx.contenders(j.Repo, g.name))
	if c, found := tx.findDeadlock(j, blockers); found {
		ended := *j
		tx.endJob(&ended, Outcome{Status: Errored, Cause: CauseConfig, Message: fmt.Sprintf(
			"deadlock: concurrency group %s is in use by %s of build %d, which waits for a group of this job's workflow; "+
				"give one of the groups another name", g.name, c.Holder, c.build.ID)})
		return
	}
	own.Granted = len(blockers) == 0
	b = tx.buildOf(j)
	tx.setClaims(b, append(slices.Clip(b.Claims), own.groupClaim))
}

// members returns the open jobs of a claim's holder.
func (tx *txn) members(c contender) []*Job {
	return slices.DeleteFunc(tx.inStopOrder(c.build.ID), func(j *Job) bool {
		return j.Status.Terminal() || !slices.ContainsFunc(j.gates(), c.isFor)
	})
}

// mayReplaceClaim reports whether newer may cancel the jobs of older. It must be trusted with everything that it would
// stop, and the head of a ref on a forge must not lose its verdict to another commit.
func (tx *txn) mayReplaceClaim(newer, older contender) bool {
	p, n, o := tx.policy(), newer.build, older.build
	switch {
	case !newer.affects(older), p.trust(o).outranks(p.trust(n)), n.yieldsTo(o):
		return false
	case n.Commit.host() != o.Commit.host(), n.Commit.Bundle != "" && !n.sameUploadSource(o):
		return false
	case n.RefState != RefCurrent && n.RefState != o.RefState:
		return false
	}
	jobs := tx.members(newer)
	replacesApproval := tx.awaitsOnlyApproval(older)
	i := slices.IndexFunc(jobs, func(j *Job) bool { // a holder that is being canceled gives no verdict
		isDue := j.Status == Queued || j.Status.Placed() || j.Status == Held && replacesApproval
		return isDue && j.CanceledBy == "" && j.RunCanceled == nil
	})
	return i >= 0 && !tx.mayOmitEarlierWork(jobs[i]) && !slices.ContainsFunc(tx.members(older), func(j *Job) bool {
		isOtherRun := n.ID == o.ID && j.workflow().File != jobs[i].workflow().File
		return isOtherRun && tx.version >= stateversion.SafeDefaults || !tx.mayStop(n, jobs[i], o, j)
	})
}

// sameUploadSource reports whether other is an upload of b's ref by b's user. Groups cannot tell uploads apart, because
// workflows see all of them as the same pull request.
func (b *Build) sameUploadSource(other *Build) bool {
	return other.Commit.Bundle != "" && other.Commit.Ref == b.Commit.Ref && other.By == b.By
}

// replaceClaim cancels the jobs of older. A workflow that has started ends like any canceled run. The rest of its
// build continues.
func (tx *txn) replaceClaim(older, newer contender) {
	by := buildName(newer.build.ID)
	if older.build.ID == newer.build.ID {
		by = newer.Holder + " in concurrency group " + newer.Name
	}
	jobs := tx.members(older)
	var continues seqSet
	if len(jobs) > 0 && jobs[0].Name != older.Holder {
		continues = tx.cancelRun(jobs, &runCancel{By: by, ReplacedBy: newer.build.ID})
	}
	for _, old := range jobs {
		j, _ := tx.jobs.Get(old.ID.key())
		spared := older.Granted && (continues.has(j.ID.Seq) || old.RunCanceled != nil && j.Name != older.Holder)
		if !spared && !j.Status.Terminal() && j.CanceledBy == "" {
			tx.recordCancel(j.ID.Build, j.ID.Seq, newer.build.ID)
			tx.stopJob(j, by, newer.build.ID)
		}
	}
}

// findDeadlock returns the claim among blockers that waits, directly or not, for a group that j's run or call holds.
func (tx *txn) findDeadlock(j *Job, blockers []contender) (contender, bool) {
	var seen []contender
	var waitsForJob func(c contender) bool
	waitsForJob = func(c contender) bool {
		if c.build.ID == j.ID.Build && slices.ContainsFunc(j.gates(), c.isFor) {
			return true
		}
		if slices.ContainsFunc(seen, c.is) {
			return false
		}
		seen = append(seen, c)
		return slices.ContainsFunc(tx.members(c), func(member *Job) bool {
			b := tx.buildOf(member)
			g, waits := b.nextGate(member)
			i := b.claimIndex(g)
			return waits && i >= 0 && member.competes() &&
				slices.ContainsFunc(contender{b.Claims[i], b}.blockers(tx.contenders(j.Repo, g.name)), waitsForJob)
		})
	}
	if i := slices.IndexFunc(blockers, waitsForJob); i >= 0 {
		return blockers[i], true
	}
	return contender{}, false
}
