package meter

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/codepr/narwhal/fsm"
)

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("narwhal_"+name, help, labels, nil)
}

func gauge(ch chan<- prometheus.Metric, d *prometheus.Desc, v float64, labels ...string) {
	ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// stateCollector exports the replicated state on each scrape. These metrics describe the whole cluster, and are the
// same on every node that stores the Raft log.
type stateCollector struct{ Config }

var (
	buildsKept      = desc("builds", "Retained builds, by status; skipped if nothing ran.", "status")
	buildsAwaiting  = desc("builds_awaiting_approval", "Queued or running builds that only await approval.")
	jobsOpen        = desc("jobs_open", "Unfinished jobs of active builds, by status.", "status")
	queueJobs       = desc("queue_jobs", "Jobs waiting for a node.")
	queueAge        = desc("queue_oldest_seconds", "Waiting time of the oldest queued job; 0 if the queue is empty.")
	placedJobs      = desc("placed_jobs", "Jobs assigned to a node, by node.", "node", "name")
	nodeDrained     = desc("node_drained", "1 if the node is drained and receives no new jobs, otherwise 0.", "node", "name")
	nodePaused      = desc("node_paused", "1 if the node is broken and gets no jobs; for workers, how many are.", "node", "name")
	nodeCPU         = desc("node_capacity_cpu_cores", "CPU cores that a node offers to jobs.", "node", "name")
	nodeCPUReserved = desc("node_reserved_cpu_cores", "CPU cores reserved by jobs on a node.", "node", "name")
	nodeMem         = desc("node_capacity_memory_bytes", "Memory that a node offers to jobs.", "node", "name")
	nodeMemReserved = desc("node_reserved_memory_bytes", "Memory reserved by jobs on a node.", "node", "name")
	stateIndex      = desc("state_index", "Index of the last Raft log entry in this node's state.")
	eventsWaiting   = desc("events_waiting", "Events waiting to be published.")
	eventsDropped   = desc("events_dropped_total", "Events dropped because the queue was full.")
)

// Describe implements prometheus.Collector.
func (c *stateCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		buildsKept, buildsAwaiting, jobsOpen, queueJobs, queueAge, placedJobs, nodeDrained, nodePaused, nodeCPU,
		nodeCPUReserved, nodeMem, nodeMemReserved, stateIndex, eventsWaiting, eventsDropped, workers,
		backupInterval, backupSuccess, backupSize, backupFailed,
		poolDemand, poolDesired, poolMachines, poolTime, poolFailed,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A node that does not store the Raft log omits these metrics, because its
// state is stale and its queued jobs would appear to wait forever.
func (c *stateCollector) Collect(ch chan<- prometheus.Metric) {
	if !c.Standing().HasLog {
		return
	}
	s := c.State()
	builds, jobs := countByStatus(s)
	if c.Archived != nil {
		for status, n := range c.Archived(s) {
			builds[status] += n
		}
	}
	for _, status := range []fsm.Status{
		fsm.Queued, fsm.Running, fsm.Passed, fsm.Failed, fsm.Errored, fsm.Canceled, fsm.Skipped,
	} {
		gauge(ch, buildsKept, float64(builds[status]), string(status))
	}
	gauge(ch, buildsAwaiting, float64(builds[fsm.AwaitingApproval]))
	for _, status := range []fsm.Status{fsm.Blocked, fsm.Held, fsm.Queued, fsm.Assigned, fsm.Running} {
		gauge(ch, jobsOpen, float64(jobs[status]), string(status))
	}
	collectNodes(ch, s)
	gauge(ch, queueJobs, float64(s.QueuedCount()))
	gauge(ch, queueAge, oldestWait(s, c.Now()).Seconds())
	gauge(ch, stateIndex, float64(s.Index()))
	collectBackups(ch, s)
	collectPools(ch, s, c.Now())
	waiting, dropped := s.OutboxLen()
	gauge(ch, eventsWaiting, float64(waiting))
	ch <- prometheus.MustNewConstMetric(eventsDropped, prometheus.CounterValue, float64(dropped))
}

func countByStatus(s *fsm.State) (builds, jobs map[fsm.Status]int) {
	builds, jobs = make(map[fsm.Status]int), make(map[fsm.Status]int)
	for b := range s.Builds(0) {
		builds[b.Outcome()]++
		if b.Outcome() == fsm.AwaitingApproval {
			builds[b.Status]++ // it is also queued or running
		}
		if b.Status.Terminal() {
			continue
		}
		for j := range s.Jobs(b.ID) {
			if !j.Status.Terminal() {
				jobs[j.Status]++
			}
		}
	}
	return builds, jobs
}

// oldestWait returns the longest time that a job has been queued. It excludes intentional delays, such as retry
// back-off.
func oldestWait(s *fsm.State, now time.Time) time.Duration {
	longest := time.Duration(0)
	for j := range s.Queued() {
		since := j.QueuedAt
		if j.NotBefore.After(since) {
			since = j.NotBefore
		}
		longest = max(longest, now.Sub(since))
	}
	return longest
}
