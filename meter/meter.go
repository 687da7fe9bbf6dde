package meter

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/health"
)

// Config provides the values that are read on each scrape.
type Config struct {
	// State returns the current replicated state.
	State func() *fsm.State
	// Archived counts the archived builds of a state by status. It may be nil.
	Archived func(*fsm.State) map[fsm.Status]int
	// Standing returns this node's Raft and gossip status.
	Standing func() RaftStats
	// Stores returns the usage of this node's blob stores. It may be nil.
	Stores func() []Store
	// Disk returns the used fraction of the data directory's disk, from 0 to 1, and whether the node rejects jobs
	// because the disk is full. It may be nil.
	Disk func() (used float64, full bool)
	// Quotas returns the rate limits at the forges. It may be nil.
	Quotas func(context.Context) []health.Quota
	Now    func() time.Time
}

// Meter holds a node's metrics.
type Meter struct {
	registry *prometheus.Registry

	// Turns counts build, job and attempt events.
	Turns *BuildMetrics
	// Calls measures Docker engine calls.
	Calls *DockerMetrics
	// Requests measures API requests.
	Requests *Requests

	commits prometheus.Histogram
	quotas  *quotaCollector
}

// New returns a node's metrics.
func New(cfg Config) *Meter {
	m := &Meter{
		registry: prometheus.NewRegistry(), Turns: newBuildMetrics(), Calls: newDockerMetrics(), Requests: newRequests(),
		quotas: &quotaCollector{read: cfg.Quotas},
		commits: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "narwhal_log_commit_seconds", Help: "Time from proposing commands until they are committed and applied on this node.",
			Buckets: shortBuckets,
		}),
	}
	m.registry.MustRegister(
		&stateCollector{cfg}, &raftCollector{cfg.Standing}, &storeCollector{cfg.Stores, cfg.Disk}, m.commits, m.quotas,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	m.registry.MustRegister(m.Turns.collectors()...)
	m.registry.MustRegister(m.Calls.duration, m.Requests.duration, m.Requests.inFlight)
	return m
}

// Committed records the time from proposing commands until they were applied locally.
func (m *Meter) Committed(took time.Duration) { m.commits.Observe(took.Seconds()) }

// Handler returns the handler for Prometheus scrapes.
func (m *Meter) Handler() http.Handler {
	scrape := promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{Registry: m.registry})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.quotas.refresh(r.Context())
		scrape.ServeHTTP(w, r)
	})
}

// Histogram buckets, in seconds.
var (
	shortBuckets = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}      // request latencies
	longBuckets  = []float64{.05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 150, 300, 600, 1800, 3600} // job durations
)
