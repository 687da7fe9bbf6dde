package insights

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Limits of a Collector.
const (
	maxMeasuredJobs = 10_000 // in all builds; reading them is most of the cost
	maxListedJobs   = 100
	maxPeriods      = 20
)

// JobInsights has the statistics of the jobs with one name.
type JobInsights struct {
	Name         string `json:"name"`
	Instances    int    `json:"instances,omitempty" doc:"For a matrix or parallel job: the largest number of its jobs in one build"`
	AllowFailure bool   `json:"allow_failure,omitempty" doc:"True if the job has allow_failure in its latest build"`
	JobStatistics
	DurationP95 time.Duration `json:"duration_p95,omitempty" doc:"95th percentile of the durations, in nanoseconds"`
	QueueP95    time.Duration `json:"queue_p95,omitempty" doc:"95th percentile of the queue times, in nanoseconds"`

	PathTime    time.Duration `json:"critical_path_time" doc:"Mean time that the job adds to the critical path of a build, in nanoseconds"`
	PathPercent int           `json:"critical_path_percent" doc:"The job's share of all critical paths"`
	PathBuilds  int           `json:"critical_path_builds" doc:"Number of builds in which the job was on the critical path"`

	Periods []JobStatistics `json:"periods" doc:"Statistics of up to 20 consecutive groups of builds, oldest first; the groups are the same for all jobs"`
}

// JobStatistics summarizes the attempts of a job in some builds.
type JobStatistics struct {
	Runs     int           `json:"runs" doc:"Attempts that passed, failed or errored. Reused results, lost nodes and rejected steps do not count"`
	Failures int           `json:"failures" doc:"Runs that failed or errored, also if that was allowed or a retry passed"`
	Duration time.Duration `json:"duration,omitempty" doc:"Median duration of the runs that passed without a checkpoint, less waits for approval, in nanoseconds; absent if there is none. Of a matrix or parallel job, only the longest such run of each build counts"`
	Queue    time.Duration `json:"queue,omitempty" doc:"Median queue time of the runs, in nanoseconds. Waits for dependencies and approvals do not count"`
}

// FailurePercent returns the failure rate. It is 0 or 100 only if that is exact.
func (s JobStatistics) FailurePercent() int {
	if s.Failures == 0 || s.Failures == s.Runs {
		return 100 * s.Failures / max(1, s.Runs)
	}
	return min(max(1, (100*s.Failures+s.Runs/2)/s.Runs), 99)
}

// Collector computes job statistics from builds, which it must get newest first. It combines the jobs of a matrix or
// parallel job under their declared name.
type Collector struct {
	Lookup BuildLookup
	// Only, if not empty, is the declared name of the only job to list. Its instances are then listed separately.
	Only string

	builds, measuredJobs int
	pathBuilds           int
	pathTime             time.Duration
	jobs                 map[string]*jobRuns
}

// jobRuns holds the samples and totals of the jobs with one name.
type jobRuns struct {
	JobInsights
	samples  []sample // newest build first
	pathTime time.Duration
}

type sample struct {
	build           int // the number of newer builds
	duration, queue time.Duration
	failed          bool
	complete        bool // duration counts
	queueKnown      bool
}

// Add measures a build. It reports whether the collector can take another.
func (c *Collector) Add(r *fsm.BuildRecord) bool {
	instances := make(map[*jobRuns][]*fsm.Job)
	for _, j := range r.Jobs {
		row := c.row(j)
		if row == nil {
			continue
		}
		if c.Only == "" && j.Kind == fsm.KindRun && j.Spec.Of != "" {
			instances[row] = append(instances[row], j)
		}
		for _, run := range runsOf(j, c.Lookup) {
			if run.isVerdict() {
				row.samples = append(row.samples, sample{
					build: c.builds, duration: run.runTime(), queue: run.start.Sub(run.queuedAt),
					failed: run.status != fsm.Passed, complete: run.isComplete(), queueKnown: !run.queuedAt.IsZero(),
				})
			}
		}
	}
	for row, jobs := range instances {
		row.combine(c.builds, jobs)
	}
	if r.Jobs[0].TakenFrom == nil { // a retry of some jobs has only a part of the usual path
		c.addPath(r)
	}
	c.builds++
	c.measuredJobs += len(r.Jobs)
	return c.measuredJobs < maxMeasuredJobs
}

// combine leaves one duration for the instances of a job in the build that was added last. It is the longest, because
// dependents wait for all instances. A retry of only some of them has none.
func (row *jobRuns) combine(build int, instances []*fsm.Job) {
	row.Instances = max(row.Instances, len(instances))
	var longest *sample
	for i := len(row.samples) - 1; i >= 0 && row.samples[i].build == build; i-- {
		s := &row.samples[i]
		if s.complete && (longest == nil || s.duration > longest.duration) {
			longest = s
		}
		s.complete = false
	}
	if longest != nil {
		longest.complete = !slices.ContainsFunc(instances, func(j *fsm.Job) bool { return j.TakenFrom != nil })
	}
}

func (c *Collector) addPath(r *fsm.BuildRecord) {
	path := Path(r, c.Lookup)
	if len(path) == 0 {
		return
	}
	c.pathBuilds++
	counted := make(map[*jobRuns]bool)
	for _, step := range path {
		c.pathTime += step.Total()
		if row := c.row(r.Jobs[step.Job.Seq]); row != nil {
			row.pathTime += step.Total()
			counted[row] = true
		}
	}
	for row := range counted {
		row.PathBuilds++
	}
}

// row returns the row that a job belongs to, or nil if it is not listed. All plan jobs of a build share one row.
func (c *Collector) row(j *fsm.Job) *jobRuns {
	name := planRow
	if j.Kind == fsm.KindRun {
		name = j.Spec.DeclaredName()
	}
	if c.Only != "" {
		if name != c.Only {
			return nil
		}
		name = j.Name
	}
	if c.jobs == nil {
		c.jobs = make(map[string]*jobRuns)
	}
	if c.jobs[name] == nil {
		c.jobs[name] = &jobRuns{JobInsights: JobInsights{Name: name, AllowFailure: j.Kind == fsm.KindRun && j.Spec.AllowFailure}}
	}
	return c.jobs[name]
}

// planRow is the name of the plan jobs. It differs from every name in a pipeline file.
const planRow = "(" + fsm.PlanName + ")"

// PathTime returns the mean length of the critical paths, and the number of builds that it covers.
func (c *Collector) PathTime() (mean time.Duration, builds int) {
	return c.pathTime / time.Duration(max(1, c.pathBuilds)), c.pathBuilds
}

// Jobs returns the jobs that have run or were on a critical path, and the number of further ones that exceed the limit.
// The job that adds the most to the critical paths is first.
func (c *Collector) Jobs() (jobs []JobInsights, omitted int) {
	var rows []*jobRuns
	for _, row := range c.jobs {
		if len(row.samples) > 0 || row.PathBuilds > 0 {
			row.JobStatistics, row.DurationP95, row.QueueP95 = summarize(row.samples)
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b *jobRuns) int {
		return cmp.Or(cmp.Compare(b.pathTime, a.pathTime), cmp.Compare(b.Duration, a.Duration), cmp.Compare(a.Name, b.Name))
	})
	jobs = []JobInsights{}
	for _, row := range rows[:min(len(rows), maxListedJobs)] {
		row.PathTime = row.pathTime / time.Duration(max(1, c.pathBuilds))
		row.PathPercent = int(0.5 + 100*float64(row.pathTime)/float64(max(1, c.pathTime)))
		row.Periods = c.periods(row.samples)
		jobs = append(jobs, row.JobInsights)
	}
	return jobs, len(rows) - len(jobs)
}

// periods divides the builds into groups of nearly equal size, and summarizes the samples of each.
func (c *Collector) periods(samples []sample) []JobStatistics {
	periods := make([]JobStatistics, min(c.builds, maxPeriods))
	for age := range periods {
		n := 0
		for n < len(samples) && samples[n].build*len(periods)/c.builds == age {
			n++
		}
		periods[len(periods)-1-age], _, _ = summarize(samples[:n])
		samples = samples[n:]
	}
	return periods
}

func summarize(samples []sample) (s JobStatistics, durationP95, queueP95 time.Duration) {
	var durations, queues []time.Duration
	for _, sample := range samples {
		if sample.failed {
			s.Failures++
		}
		if sample.complete {
			durations = append(durations, sample.duration)
		}
		if sample.queueKnown {
			queues = append(queues, sample.queue)
		}
	}
	s.Runs, s.Duration, s.Queue = len(samples), Median(durations), Median(queues)
	return s, percentile(durations, 95), percentile(queues, 95)
}
