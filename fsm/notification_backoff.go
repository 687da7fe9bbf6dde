package fsm

// This file decides how long notifications wait after a failed delivery.

import (
	"path"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// A forge is retried after at most outageBackoff during the first outagePeriod of its failures.
const (
	outageBackoff = 10 * time.Second
	outagePeriod  = 30 * time.Minute
)

// rateLimit is the latest delay that GitHub has requested for one installation of an App.
type rateLimit struct {
	At    time.Time `json:"at"`
	Until time.Time `json:"until"`
	Count int       `json:"count,omitempty"` // delays since the last delivery
}

// Installation returns the account whose rate limit applies to n if the target is a GitHub App, and otherwise "".
func (t *NotificationTarget) Installation(n *Notification) string {
	if t.Connection == nil || t.Connection.AppID == 0 {
		return ""
	}
	return path.Base(path.Dir(n.Build.Commit.Address()))
}

// recordResult stores the latest delivery result of n's target. After a failure it backs off exponentially.
func (tx *txn) recordResult(n *Notification, result *DeliveryResult) {
	target, _ := tx.targets.Get([]byte(n.To))
	next := *target
	next.Last = result

	account := target.Installation(n)
	perInstallation := account != "" && tx.version >= stateversion.SafeDefaults
	if perInstallation {
		next.RateLimits = tx.rateLimitsAfter(target, account, result)
	}

	switch {
	case result.Fate != DeliveryFailed:
		next.Fails = 0
		next.FailingSince = time.Time{}
		next.RestUntil = time.Time{}
		next.Spared = false
	case !perInstallation || !result.isRateLimit():
		tx.backOff(&next, result)
	}
	tx.putTarget(&next)
}

// isRateLimit reports whether a server that is up has asked for a delay.
func (r *DeliveryResult) isRateLimit() bool {
	return r.Fate == DeliveryFailed && r.Spare > 0 && r.Code/100 != 5
}

// backOff counts a failure in a copy of a target, and sets the time of its next retry.
func (tx *txn) backOff(target *NotificationTarget, result *DeliveryResult) {
	delay := min(firstNotifyBackoff<<min(target.Fails, 10), MaxBackoff)
	target.Fails++

	if target.Kind != KindWebhook && tx.version >= stateversion.SafeDefaults {
		if target.FailingSince.IsZero() || target.FailingSince.After(tx.now) {
			target.FailingSince = tx.now
		}
		if tx.now.Sub(target.FailingSince) <= outagePeriod {
			delay = min(delay, outageBackoff)
		}
	}

	target.Spared = result.Spare > 0
	target.RestUntil = tx.now.Add(max(delay, min(result.Spare, MaxRetryAfter)))
	if target.Spared && target.Kind == KindGitHub && tx.version >= stateversion.Outcomes {
		target.RateLimitedAt = tx.now
	}
}

// rateLimitsAfter returns the RateLimits of a target after a result for one of its accounts.
func (tx *txn) rateLimitsAfter(
	target *NotificationTarget, account string, result *DeliveryResult,
) map[string]rateLimit {
	limits := make(map[string]rateLimit)
	for name, limit := range target.RateLimits {
		if tx.now.Sub(limit.At).Abs() < MaxRetryAfter {
			limits[name] = limit
		}
	}

	limit, known := limits[account]
	ended := !tx.now.Before(limit.Until) // otherwise the request had started before the delay
	switch {
	case result.isRateLimit():
		if ended {
			limit.Count++
		}
		if until := tx.now.Add(min(result.Spare, MaxRetryAfter)); until.After(limit.Until) {
			limit.Until = until
		}
		limit.At = tx.now
		limits[account] = limit
	case known && ended && result.Fate == Delivered:
		limit.Count = 0
		limits[account] = limit
	}

	if len(limits) == 0 {
		return nil
	}
	return limits
}
