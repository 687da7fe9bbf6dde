package fsm

// This file decides which build a commit's status shows. A forge has one status for each commit and event, so builds
// of several refs, and retries, share it. Only GitLab has one for each ref.

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// withholdsStatus reports whether a new build sends no commit status until one of its jobs does work. If nothing runs,
// the commit then keeps the status of the previous build. A push or a pull request needs a status for required checks.
func (tx *txn) withholdsStatus(c *Commit) bool {
	return tx.version >= stateversion.Outcomes && c.Event != EventPush && c.StatusEvent() != EventPullRequest
}

// reportedBuild returns the build whose result a forge gets for b. That is b, unless b has no new result: nothing runs
// in it, it ends without its held jobs, or a restore holds them. The status then stays that of the build that had a result
// last.
func (tx *txn) reportedBuild(forge *NotificationTarget, b *Build) *Build {
	if tx.version < stateversion.Outcomes || b.Jobs < 2 {
		return b
	}
	activeAt, idle := tx.lastActivity(b), tx.isIdle(b)
	heldByRestore := tx.version >= stateversion.SafeDefaults && b.Interrupted && b.Verdict != ""
	repeated := (b.Status.Terminal() || heldByRestore) && activeAt.Before(tx.now)
	if !idle && !repeated {
		return b
	}
	reported, reportedAt := b, activeAt
	if idle {
		reportedAt = time.Time{}
	}
	others := tx.sharingStatus(forge, b)
	idleBuilds := slices.DeleteFunc(append([]*Build{b}, others...), func(x *Build) bool {
		return x.Unreported || x.StatusWithheld || x.Jobs < 2 || !tx.isIdle(x) || tx.yieldsStatus(forge, x)
	})
	for _, other := range others {
		sent, at := tx.sentStatus(other)
		if sent == nil || tx.isObsolete(other, at, idleBuilds) || tx.yieldsStatus(forge, other) {
			continue
		}
		if cmp.Or(at.Compare(reportedAt), severity(sent.Result())-severity(reported.Result())) >= 0 {
			reported, reportedAt = sent, at
		}
	}
	return reported
}

// isIdle reports whether nothing has run in a planned build, and nothing will without an approval.
func (tx *txn) isIdle(b *Build) bool {
	if b.Result() == Skipped {
		return true
	}
	return severity(b.Result()) == 0 && nothingRan(tx.jobs.Get, b) && !tx.retriesFailedJob(b)
}

// retriesFailedJob reports whether a failed job of b was reopened, and has no new result yet.
func (tx *txn) retriesFailedJob(b *Build) bool {
	isRetried := func(j *Job) bool { return !j.Status.Terminal() && j.previousRun().hasFailed() }
	return tx.version >= stateversion.SafeDefaults && slices.ContainsFunc(collect(tx.jobs, b.ID.key()), isRetried)
}

// isObsolete reports whether one of the idle builds has replaced the result that b had at the given time. A new event,
// such as a pull request's label, can exclude the jobs that have failed on the same ref. So can the retry of a failed
// plan.
func (tx *txn) isObsolete(b *Build, at time.Time, idleBuilds []*Build) bool {
	return slices.ContainsFunc(idleBuilds, func(idle *Build) bool {
		newEvent := idle.RetryOf == 0 || b.Jobs < 2
		return idle.ID != b.ID && idle.Commit.Ref == b.Commit.Ref && newEvent && !at.After(tx.lastActivity(idle))
	})
}

// yieldsStatus reports whether b must send no commit status, because a build with a higher trust level has set it.
func (tx *txn) yieldsStatus(forge *NotificationTarget, b *Build) bool {
	return len(tx.statusOwners(forge, b)) > 0
}

// statusOwners returns the builds that have set b's commit status, and have a higher trust level than b.
func (tx *txn) statusOwners(forge *NotificationTarget, b *Build) (owners []*Build) {
	p := tx.policy()
	level := p.statusLevel(b)
	if tx.version < stateversion.Outcomes || level == TrustProtected {
		return nil
	}
	for _, other := range tx.sharingStatus(forge, b) {
		if !p.statusLevel(other).outranks(level) {
			continue
		}
		if sent, _ := tx.sentStatus(other); sent != nil && sent.Result() != Canceled {
			owners = append(owners, other)
		}
	}
	return owners
}

// statusLevel returns the trust level that counts for a build's commit status. A pull request has the lowest one while
// its plan job may still find it to be a fork's, because no result would then replace its pending status.
func (p policy) statusLevel(b *Build) TrustLevel {
	if b.Commit.Event == EventPullRequest && b.Verification == "" && b.Jobs < 2 && !b.Status.Terminal() {
		return TrustFork
	}
	return p.trust(b)
}

// putVerified stores next, which is old with its verification. If old had to yield the commit's status, it has sent no
// pending status, and next may have the level to send one.
func (tx *txn) putVerified(old, next *Build) {
	forge, ok := tx.forgeOf(&old.Commit)
	yielded := ok && !old.Unreported && tx.yieldsStatus(forge, old)
	tx.putBuild(next)
	if yielded {
		tx.notifyForge(next)
	}
}

// statusRef returns the value of Notification.Ref for a commit. A merge request on GitLab shows only the statuses of its
// source branch. A fork's author chooses that name, so it could be any branch of the repository.
func (tx *txn) statusRef(forge *NotificationTarget, c *Commit) string {
	switch {
	case forge.Kind != KindGitLab:
		return ""
	case tx.version >= stateversion.Outcomes && c.PullRequest > 0 && c.SourceBranch != "" && !c.fromFork():
		return "refs/heads/" + c.SourceBranch
	}
	return c.Ref
}

// sharingStatus returns the other builds that set the same commit status as b on their forge, oldest first.
func (tx *txn) sharingStatus(forge *NotificationTarget, b *Build) (others []*Build) {
	each(tx.commits.Root(), nameKey(b.Commit.SHA, ""), func(id BuildID) {
		other, _ := tx.builds.Get(id.key())
		c, o := &b.Commit, &other.Commit
		if id != b.ID && c.Repo == o.Repo && c.StatusEvent() == o.StatusEvent() && c.host() == o.host() &&
			tx.statusRef(forge, c) == tx.statusRef(forge, o) {
			others = append(others, other)
		}
	})
	return others
}

// sentStatus returns a build as its commit status shows it, and the time of that result. A pending status counts as
// new. The build is nil if it has sent no status, ran nothing, or was canceled before it was planned.
func (tx *txn) sentStatus(b *Build) (*Build, time.Time) {
	switch {
	case b.Unreported || b.StatusWithheld || b.Status == Canceled && b.Jobs < 2:
		return nil, time.Time{}
	case !b.Status.Terminal() && severity(b.Verdict) == 0 && (b.Verdict == "" || hasPlacedJob(tx.jobs.Get, b)):
		pending := *b
		pending.Verdict = "" // a build that waits at a manual step has sent no success
		return &pending, tx.now
	case b.Result() == Skipped:
		return nil, time.Time{}
	}
	return b, tx.lastActivity(b)
}
