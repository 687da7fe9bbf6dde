package meter

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/codepr/narwhal/fsm"
)

// BuildMetrics counts build, job and attempt events.
type BuildMetrics struct {
	accepted   *prometheus.CounterVec   // by event
	builds     *prometheus.HistogramVec // by status
	jobs       *prometheus.CounterVec   // by status and cause
	attempts   *prometheus.CounterVec   // by status and cause
	queueTime  prometheus.Histogram
	startDelay prometheus.Histogram
	runTime    *prometheus.HistogramVec // by status
}

func newBuildMetrics() *BuildMetrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "narwhal_" + name, Help: help}, labels)
	}
	histogram := func(name, help string, buckets []float64) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{Name: "narwhal_" + name, Help: help, Buckets: buckets}
	}
	m := &BuildMetrics{
		accepted: counter("builds_accepted_total", "Builds accepted while this node was the leader, by triggering event.", "event"),
		builds:   prometheus.NewHistogramVec(histogram("build_duration_seconds", "Time from accepting a build until it ends, without waits for approval, by status.", longBuckets), []string{"status"}),
		jobs: counter("jobs_ended_total", "Jobs that ended while this node was the leader, by status and cause.",
			"status", "cause"),
		attempts: counter("attempts_ended_total",
			"Job attempts that ended while this node was the leader, by status and cause.", "status", "cause"),
		queueTime: prometheus.NewHistogram(histogram("job_queue_seconds", "Time that jobs waited for a node.", longBuckets)),
		startDelay: prometheus.NewHistogram(histogram("job_start_seconds",
			"Time from assigning a job until its node reports that it is running.", shortBuckets)),
		runTime: prometheus.NewHistogramVec(histogram("job_duration_seconds", "Running time of jobs, by status.", longBuckets), []string{"status"}),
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
		m.jobs.WithLabelValues(string(end.status), string(end.cause))
		m.attempts.WithLabelValues(string(end.status), string(end.cause))
	}
	return m
}

func (m *BuildMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{m.accepted, m.builds, m.jobs, m.attempts, m.queueTime, m.startDelay, m.runTime}
}

// Count records a build event from a term in which this node is the leader.
func (m *BuildMetrics) Count(s *fsm.State, b *fsm.Build, event fsm.TimelineEvent) {
	var attempt *fsm.Attempt
	if event.Job != nil && event.N > 0 && event.N <= len(event.Job.Attempts) {
		attempt = &event.Job.Attempts[event.N-1]
	}
	switch event.Turn {
	case fsm.TimelineAccepted:
		m.accepted.WithLabelValues(string(b.Commit.Event)).Inc()
	case fsm.TimelineAssigned:
		if attempt != nil {
			m.queueTime.Observe(secondsBetween(event.Job.QueuedAt, attempt.AssignedAt))
		}
	case fsm.TimelineStarted:
		if attempt != nil {
			m.startDelay.Observe(secondsBetween(attempt.AssignedAt, attempt.StartedAt))
		}
	case fsm.TimelineFinished, fsm.TimelineLost, fsm.TimelineReturned, fsm.TimelineExpired:
		m.attempts.WithLabelValues(string(event.Status), string(event.Cause)).Inc()
	case fsm.TimelineEnded:
		m.end(s, b, event)
	}
}

func (m *BuildMetrics) end(s *fsm.State, b *fsm.Build, event fsm.TimelineEvent) {
	if event.Job == nil {
		m.builds.WithLabelValues(string(b.Outcome())).Observe(activeSeconds(s, b))
		return
	}
	m.jobs.WithLabelValues(string(event.Status), string(event.Cause)).Inc()
	if !event.Job.StartedAt.IsZero() {
		m.runTime.WithLabelValues(string(event.Status)).Observe(secondsBetween(event.Job.StartedAt, event.Job.EndedAt))
	}
}

// activeSeconds returns the time for which an ended build was queued or running. It starts when the first job was
// queued, because the build of a fork, or the retry of a manual job, awaits approval before that.
func activeSeconds(s *fsm.State, b *fsm.Build) float64 {
	begin := b.EndedAt
	for j := range s.Jobs(b.ID) {
		if j.TakenFrom == nil && !j.QueuedAt.IsZero() && j.QueuedAt.Before(begin) {
			begin = j.QueuedAt
		}
	}
	return secondsBetween(begin.Add(b.ApprovalWait), b.EndedAt)
}

// secondsBetween returns the seconds from one time to another, or 0 if the clock was set back in between.
func secondsBetween(from, to time.Time) float64 { return max(0, to.Sub(from).Seconds()) }
