package notice

// Each installation of a GitHub App has its own quota. Every other target has one for all its notifications.

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// rateLimitPeriod is how long the pending statuses of jobs are omitted after a rate limit. GitHub allows 500 requests
// that create content in this time.
const rateLimitPeriod = time.Hour

// quotaOf identifies the quota that a notification counts against.
func quotaOf(target *fsm.NotificationTarget, n *fsm.Notification) string {
	return target.Name + " " + target.Installation(n)
}

// waits holds the remaining delays of a target or an installation. One that has ended is not positive.
type waits struct {
	all         time.Duration
	pendingJobs time.Duration
}

// waitsAt ignores the times of a leader whose clock was ahead.
func waitsAt(now, until, limitedAt time.Time) (w waits) {
	if d := until.Sub(now); d <= fsm.MaxRetryAfter {
		w.all = d
	}
	if d := limitedAt.Add(rateLimitPeriod).Sub(now); d < 2*rateLimitPeriod {
		w.pendingJobs = d
	}
	return w
}

// shortest returns the time until the first delay ends, or an hour.
func (w waits) shortest() time.Duration {
	next := time.Hour
	for _, d := range []time.Duration{w.all, w.pendingJobs} {
		if d > 0 {
			next = min(next, d)
		}
	}
	return next
}

// limits holds the delays of one target at one time.
type limits struct {
	target        *fsm.NotificationTarget
	shared        waits
	installations map[string]waits
	paced         map[string]bool // the quotas whose job statuses must wait
}

func limitsOf(target *fsm.NotificationTarget, paced map[string]bool, now time.Time) *limits {
	l := &limits{
		target: target, paced: paced, installations: make(map[string]waits),
		shared: waitsAt(now, target.RestUntil, target.RateLimitedAt),
	}
	for account, limit := range target.RateLimits {
		l.installations[account] = waitsAt(now, limit.Until, limit.At)
	}
	return l
}

func (l *limits) nextChange() time.Duration {
	next := l.shared.shortest()
	for _, w := range l.installations {
		next = min(next, w.shortest())
	}
	return next
}

// allow reports whether the quota of n allows it. The caller applies the backoff of the whole target.
func (l *limits) allow(n *fsm.Notification) bool {
	var own waits
	if len(l.installations) > 0 {
		own = l.installations[l.target.Installation(n)]
	}

	switch {
	case own.all > 0:
		return false
	case n.Job == nil:
		return true
	case len(l.paced) > 0 && l.paced[quotaOf(l.target, n)]:
		return false
	}
	return n.Job.Status.Terminal() || max(own.pendingJobs, l.shared.pendingJobs) <= 0
}

// withInstallationFails returns a copy of target whose Fails includes the rate limits of n's installation.
func withInstallationFails(target *fsm.NotificationTarget, n *fsm.Notification) *fsm.NotificationTarget {
	scoped := *target
	scoped.Fails += target.RateLimits[target.Installation(n)].Count
	return &scoped
}
