package meter

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/codepr/narwhal/internal/forge/health"
)

// quotaCollector exports the rate limits at GitHub.
type quotaCollector struct {
	read   func(context.Context) []health.Quota // may be nil
	quotas atomic.Pointer[[]health.Quota]
}

var (
	quotaLimit = desc("forge_quota_requests",
		"Rate limit of a token or of a GitHub App's installation. Only the leader reports it.", "forge", "installation")
	quotaRemaining = desc("forge_quota_remaining_requests",
		"Requests that this rate limit still allows, for narwhal and for the tokens of jobs.", "forge", "installation")
)

// refresh precedes a scrape, because Collect has no context.
func (c *quotaCollector) refresh(ctx context.Context) {
	if c.read != nil {
		c.quotas.Store(new(c.read(ctx)))
	}
}

// Describe implements prometheus.Collector.
func (c *quotaCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- quotaLimit
	ch <- quotaRemaining
}

// Collect implements prometheus.Collector.
func (c *quotaCollector) Collect(ch chan<- prometheus.Metric) {
	quotas := c.quotas.Load()
	if quotas == nil {
		return
	}

	for _, q := range *quotas {
		gauge(ch, quotaLimit, float64(q.Limit), q.Forge, q.Installation)
		gauge(ch, quotaRemaining, float64(q.Remaining), q.Forge, q.Installation)
	}
}
