package fsm

// This file decides which build a status shows before state version 12, as a rolling upgrade and old logs need. Do not change it.

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// reportedBuild returns the build whose result a forge gets for b. That is b, unless b has no new result: nothing runs
// in it, or it ends without its held jobs. The status then stays that of the build that had a result last.
func (tx *txn) reportedBuild(forge *NotificationTarget, b *Build) *Build {
	if tx.version < stateversion.Outcomes || b.Jobs < 2 {
		return b
	}
	activeAt, idle := tx.lastActivity(b).at, tx.isIdle(b)
	repeated := b.Status.Terminal() && activeAt.Before(tx.now)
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
	return severity(b.Result()) == 0 && nothingRan(tx.jobs.Get, b)
}

// isObsolete reports whether one of the idle builds has replaced the result that b had at the given time. A new event,
// such as a pull request's label, can exclude the jobs that have failed on the same ref. So can the retry of a failed
// plan.
func (tx *txn) isObsolete(b *Build, at time.Time, idleBuilds []*Build) bool {
	return slices.ContainsFunc(idleBuilds, func(idle *Build) bool {
		newEvent := idle.RetryOf == 0 || b.Jobs < 2
		return idle.ID != b.ID && idle.Commit.Ref == b.Commit.Ref && newEvent && !at.After(tx.lastActivity(idle).at)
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
	case tx.lacksResult(b):
		pending := *b
		pending.Verdict = "" // a build that waits at a manual step has sent no success
		return &pending, tx.now
	case b.Result() == Skipped:
		return nil, time.Time{}
	}
	return b, tx.lastActivity(b).at
}

// yieldedJobStatuses returns the lower-case names of the job statuses that b must not send, because a build with a
// higher trust level has set them. b still ends its other statuses, which would otherwise stay pending.
func (tx *txn) yieldedJobStatuses(forge *NotificationTarget, b *Build) map[string]bool {
	names := map[string]bool{}
	for _, owner := range tx.statusOwners(forge, b) {
		groups, unapproved := tx.jobStatusGroups(forge, owner)
		for i, g := range groups {
			if len(g.jobs) > 0 && (wasSent(owner.JobStatuses, i) || g.ended() || !slices.ContainsFunc(g.jobs, unapproved)) {
				names[strings.ToLower(g.status(groups[:i]).Name)] = true
			}
		}
	}
	return names
}
