package doctor

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/api"
)

// Leases and elections use monotonic clocks. Wall clocks affect timestamps, schedules and the expiry of tokens.
const (
	warnOffset = 2 * time.Second
	failOffset = 30 * time.Second
	syncClock  = "enable time synchronization, for example with `timedatectl set-ntp true`"
)

// clockOffset returns how far a node's clock is ahead of this node's, and the maximum error, as NTP computes them.
func clockOffset(r nodeReport) (offset, margin time.Duration) {
	return (r.Received.Sub(r.start) + r.Sent.Sub(r.end)) / 2, max(0, r.end.Sub(r.start)-r.Sent.Sub(r.Received)) / 2
}

// checkClocks compares each node's clock with the median, so that a wrong clock on this node is attributed to it.
func checkClocks(reports []nodeReport) (findings []api.Finding) {
	if reports = responding(reports); len(reports) < 2 {
		return nil
	}
	median := slices.SortedStableFunc(slices.Values(reports), func(a, b nodeReport) int {
		x, _ := clockOffset(a)
		y, _ := clockOffset(b)
		return cmp.Compare(x, y)
	})[(len(reports)-1)/2]
	reference, referenceMargin := clockOffset(median)
	for _, r := range reports {
		offset, margin := clockOffset(r)
		offset -= reference
		direction, result := "ahead of", warning
		if offset < 0 {
			direction = "behind"
		}
		certain := offset.Abs() - margin - referenceMargin
		if certain > failOffset {
			result = failure
		}
		if certain > warnOffset {
			findings = append(findings, result("clock", syncClock, "the clock of %s is %s %s that of %s",
				r.name(), offset.Abs().Round(100*time.Millisecond), direction, median.name()))
		}
	}
	if len(findings) == 0 {
		findings = append(findings, ok("clock", "the clocks of %d nodes agree within %s", len(reports), warnOffset))
	}
	return findings
}
