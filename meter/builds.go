package meter

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/codepr/narwhal/fsm"
)

// BuildMetrics counts build, job and attempt events.
type BuildMetrics struct {
	accepted *prometheus.CounterVec   // by event
	builds   *prometheus.HistogramVec // by status
	jobs     *prometheus.CounterVec   // by status and cause
	attempts *prometheus.CounterVec   // by status and cause
	waited   prometheus.Histogram
	started  prometheus.Histogram
	ran      *prometheus.HistogramVec // by status
}

func newBuildMetrics() *BuildMetrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "narwhal_" + name, Help: help}, labels)
	}
	histogram := func(name, help string, buckets []float64) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{Name: "narwhal_" + name, Help: help, Buckets: buckets}
	}
	t := &BuildMetrics{
		accepted: counter("builds_accepted_total", "Builds accepted while this node was the leader, by triggering event.", "event"),
		builds:   prometheus.NewHistogramVec(histogram("build_duration_seconds", "Time from accepting a build until it ends, by status.", longBuckets), []string{"status"}),
		jobs: counter("jobs_ended_total", "Jobs that ended while this node was the leader, by status and cause.",
			"status", "cause"),
		attempts: counter("attempts_ended_total",
			"Job attempts that ended while this node was the leader, by status and cause.", "status", "cause"),
		waited: prometheus.NewHistogram(histogram("job_queue_seconds", "Time that jobs waited for a node.", longBuckets)),
		started: prometheus.NewHistogram(histogram("job_start_seconds",
			"Time from assigning a job until its node reports that it is running.", shortBuckets)),
		ran: prometheus.NewHistogramVec(histogram("job_duration_seconds", "Running time of jobs, by status.", longBuckets), []string{"status"}),
	}
	for _, end := range []struct {
		status fsm.Status
		cause  fsm.Cause
	}{
		{fsm.Passed, ""}, {fsm.Failed, fsm.CauseFailure}, {fsm.Failed, fsm.CauseTimeout}, {fsm.Failed, fsm.CauseOOM},
		{fsm.Canceled, fsm.CauseCanceled},
		{fsm.Errored, fsm.CauseImagePull}, {fsm.Errored, fsm.CauseCheckout}, {fsm.Errored, fsm.CauseNodeLost},
		{fsm.Errored, fsm.CauseConfig},
		{fsm.Errored, fsm.CauseEngine},
	} {
		// Start each series at zero, because Prometheus cannot see an increase in a series' first sample.
		t.jobs.WithLabelValues(string(end.status), string(end.cause))
		t.attempts.WithLabelValues(string(end.status), string(end.cause))
	}
	return t
}

func (t *BuildMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{t.accepted, t.builds, t.jobs, t.attempts, t.waited, t.started, t.ran}
}

// Count records a build event from a term in which this node is the leader.
func (t *BuildMetrics) Count(_ *fsm.State, b *fsm.Build, m fsm.TimelineEvent) {
	var attempt *fsm.Attempt
	if m.Job != nil && m.N > 0 && m.N <= len(m.Job.Attempts) {
		attempt = &m.Job.Attempts[m.N-1]
	}
	switch m.Turn {
	case fsm.TimelineAccepted:
		t.accepted.WithLabelValues(string(b.Commit.Event)).Inc()
	case fsm.TimelineAssigned:
		if attempt != nil {
			t.waited.Observe(secondsBetween(m.Job.QueuedAt, attempt.AssignedAt))
		}
	case fsm.TimelineStarted:
		if attempt != nil {
			t.started.Observe(secondsBetween(attempt.AssignedAt, attempt.StartedAt))
		}
	case fsm.TimelineFinished, fsm.TimelineLost, fsm.TimelineReturned, fsm.TimelineExpired:
		t.attempts.WithLabelValues(string(m.Status), string(m.Cause)).Inc()
	case fsm.TimelineEnded:
		t.end(b, m)
	}
}

func (t *BuildMetrics) end(b *fsm.Build, m fsm.TimelineEvent) {
	if m.Job == nil {
		t.builds.WithLabelValues(string(b.Status)).Observe(secondsBetween(b.CreatedAt, b.EndedAt))
		return
	}
	t.jobs.WithLabelValues(string(m.Status), string(m.Cause)).Inc()
	if !m.Job.StartedAt.IsZero() {
		t.ran.WithLabelValues(string(m.Status)).Observe(secondsBetween(m.Job.StartedAt, m.Job.EndedAt))
	}
}

// secondsBetween returns the seconds from one time to another. Both come from the proposers' clocks, and the state's
// time never decreases.
func secondsBetween(from, to time.Time) float64 { return max(0, to.Sub(from).Seconds()) }
