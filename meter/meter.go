package meter

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/codepr/narwhal/fsm"
)

// Config is where the figures come from that are asked for at each scrape.
type Config struct {
	State    func() *fsm.State
	Standing func() RaftStats
	// Stores are this node's stores of files; nil for none.
	Stores func() []Store
	// Disk is how much of the disk below the data directory is in use, 0 to 1, and
	// whether the node takes no jobs because of it. nil: it is not measured.
	Disk func() (used float64, full bool)
	Now  func() time.Time
}

// Meter holds a node's metrics.
type Meter struct {
	registry *prometheus.Registry

	// Turns counts what happens to builds.
	Turns *BuildMetrics
	// Calls measures the Docker engine.
	Calls *DockerMetrics
	// Requests measures the API.
	Requests *Requests

	commits prometheus.Histogram
}

// New makes a node's metrics.
func New(cfg Config) *Meter {
	m := &Meter{
		registry: prometheus.NewRegistry(), Turns: newBuildMetrics(), Calls: newDockerMetrics(), Requests: newRequests(),
		commits: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "narwhal_log_commit_seconds", Help: "How long commands took to be on a majority's disks and applied here.",
			Buckets: shortBuckets,
		}),
	}
	m.registry.MustRegister(
		&stateCollector{cfg}, &raftCollector{cfg.Standing}, &storeCollector{cfg.Stores, cfg.Disk}, m.commits,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	m.registry.MustRegister(m.Turns.collectors()...)
	m.registry.MustRegister(m.Calls.duration, m.Requests.duration, m.Requests.inFlight)
	return m
}

// Committed notes how long commands took from being proposed to being applied here.
func (m *Meter) Committed(took time.Duration) { m.commits.Observe(took.Seconds()) }

// Handler answers Prometheus.
func (m *Meter) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{Registry: m.registry})
}

// The buckets of histograms, in seconds.
var (
	shortBuckets = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}      // what machines wait for
	longBuckets  = []float64{.05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 150, 300, 600, 1800, 3600} // what people do
)
