package notice

// GitHub's hosted service accepts 80 requests a minute that create content. The more a status matters, the more of them
// it may use. The statuses of builds and the comments never wait, but they count.

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// A job's status waits while its quota has had this many requests in the last minute.
const (
	urgentLimit  = 70 // for a failure, or the result of a required check
	resultLimit  = 60
	pendingLimit = 30 // unless there is room for all waiting statuses and their results
)

// pendingDelay is how long the pending status of a job waits if there is no such room. The result of a short job
// replaces it in that time.
const pendingDelay = 15 * time.Second

// pace records the recent requests to GitHub.
type pace struct {
	starts map[string][]time.Time // by quotaOf, oldest first

	// These are replaced only in tests.
	now      func() time.Time
	isHosted func(*fsm.NotificationTarget) bool
}

func newPace() *pace {
	return &pace{starts: make(map[string][]time.Time), now: time.Now, isHosted: isHostedGitHub}
}

// lastMinute returns the start times of a quota's requests in the last minute, and deletes older ones.
func (p *pace) lastMinute(quota string) []time.Time {
	first, _ := slices.BinarySearchFunc(p.starts[quota], p.now().Add(-time.Minute+1), time.Time.Compare)
	p.starts[quota] = p.starts[quota][first:]
	return p.starts[quota]
}

// untilFewer returns the time until fewer than limit of the requests are from the last minute.
func (p *pace) untilFewer(starts []time.Time, limit int) time.Duration {
	if len(starts) < limit {
		return 0
	}
	return max(0, starts[len(starts)-limit].Add(time.Minute).Sub(p.now())) // the minute may just have ended
}

// isLimited reports whether the quota of n has a limit. GitHub Enterprise Server has none by default, so it is assumed
// to have one only after it has reported one.
func (p *pace) isLimited(target *fsm.NotificationTarget, n *fsm.Notification) bool {
	limitedAt := target.RateLimits[target.Installation(n)].At
	return p.isHosted(target) || p.now().Sub(limitedAt) < rateLimitPeriod || p.now().Sub(target.RateLimitedAt) < rateLimitPeriod
}

// paceDelay returns how long a notification must wait. If it returns 0, the notification counts as sent. The caller must
// hold nt.mu.
func (nt *Notifier) paceDelay(s *fsm.State, target *fsm.NotificationTarget, n *fsm.Notification) time.Duration {
	if target.Kind != fsm.KindGitHub || nt.unchanged(target, n) {
		return 0
	}

	p, quota := nt.pace, quotaOf(target, n)
	counted := p.lastMinute(quota)
	if !p.isLimited(target, n) {
		counted = nil
	}

	var wait time.Duration
	switch {
	case n.Job == nil:
	case !n.Job.Status.Terminal():
		wait = p.pendingWait(n, counted, waitingJobs(s, target, quota))
	case isFailure(n) || nt.isRequired(s, n):
		wait = p.untilFewer(counted, urgentLimit)
	default:
		wait = p.untilFewer(counted, resultLimit)
	}

	if wait == 0 {
		p.starts[quota] = append(p.starts[quota], p.now())
	}
	return wait
}

// pendingWait is paceDelay for a job's pending status. waiting is the result of waitingJobs.
func (p *pace) pendingWait(n *fsm.Notification, counted []time.Time, waiting int) time.Duration {
	wait := p.untilFewer(counted, pendingLimit)
	if age := p.now().Sub(n.At); age >= 0 { // else the clock of an earlier leader was ahead
		wait = max(wait, pendingDelay-age)
	}

	if room := resultLimit - 2*waiting; room >= 0 {
		return min(wait, p.untilFewer(counted, room+1))
	}
	return wait
}

// waitingJobs returns the number of job statuses that a quota has not delivered yet.
func waitingJobs(s *fsm.State, target *fsm.NotificationTarget, quota string) (count int) {
	for n := range s.Notifications(target.Name) {
		if n.Job != nil && !n.Refused && quotaOf(target, n) == quota {
			count++
		}
	}
	return count
}
