package fsm

// This file decides which build a commit's status shows. A forge has one status for each commit and event, so builds
// of several refs, and retries, share it. Only GitLab has one for each ref.

import (
	"cmp"
	"time"
)

// withholdsStatus reports whether a new build sends no commit status until one of its jobs does work. If nothing runs,
// the commit then keeps the status of the previous build. A push or a pull request needs a status for required checks.
func (tx *txn) withholdsStatus(c *Commit) bool {
	return tx.version >= sinceOutcomes && c.Event != EventPush && c.Event != EventPullRequest
}

// reportedBuild returns the build whose result a forge gets for b. That is b, unless b has no new result: nothing runs
// in it, or it ends without its held jobs. The status then stays that of the build that had a result last.
func (tx *txn) reportedBuild(forge *NotificationTarget, b *Build) *Build {
	if tx.version < sinceOutcomes || b.Jobs < 2 {
		return b
	}
	idle := severity(b.Result()) == 0 && nothingRan(tx.jobs.Get, b)
	repeated := b.Status.Terminal() && tx.lastActivity(b).Before(tx.now)
	if !idle && !repeated {
		return b
	}
	reported, c := b, &b.Commit
	var reportedAt time.Time
	if !idle {
		reportedAt = tx.lastActivity(b)
	}
	each(tx.builds.Root(), nil, func(other *Build) {
		o := &other.Commit
		if other.ID == b.ID || o.SHA != c.SHA || o.Repo != c.Repo || o.Event != c.Event || o.host() != c.host() {
			return
		}
		if o.Ref == c.Ref && idle || o.Ref != c.Ref && forge.Kind == KindGitLab {
			return // running nothing is a new result for the build's own ref
		}
		sent, at := tx.sentStatus(other)
		if sent != nil && cmp.Or(at.Compare(reportedAt), severity(sent.Result())-severity(reported.Result())) >= 0 {
			reported, reportedAt = sent, at
		}
	})
	return reported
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
