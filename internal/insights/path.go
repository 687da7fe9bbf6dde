package insights

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// CriticalPathJob is a job on the critical path of a build. Its durations cover the time from the end of the previous
// job to its own end.
type CriticalPathJob struct {
	Job      fsm.JobID     `json:"job"`
	Name     string        `json:"name"`
	Status   fsm.Status    `json:"status"`
	Queue    time.Duration `json:"queue" doc:"Time in the queue, for a node, a concurrency group or the delay of a retry, in nanoseconds"`
	Retries  time.Duration `json:"retries,omitempty" doc:"Run time of the attempts before the last one, in nanoseconds"`
	Run      time.Duration `json:"run" doc:"Run time of the last attempt, in nanoseconds"`
	Approval time.Duration `json:"approval_wait,omitempty" doc:"Time in which the job waited for a user to approve or retry it, in nanoseconds"`
	Reused   bool          `json:"reused,omitempty" doc:"True if the job only fetched the result of an earlier job"`
}

// Total returns the time that the job adds to the path, excluding waits for approval.
func (j CriticalPathJob) Total() time.Duration { return j.Queue + j.Retries + j.Run }

// Path returns the chain of jobs that determined the duration of a build, first job first. It follows the job that ended
// last back through the jobs that each one waited for. The path is empty until the build has a result, and
// while a job waits at a manual step or for another build.
func Path(r *fsm.BuildRecord, builds BuildLookup) []CriticalPathJob {
	path := []CriticalPathJob{}
	if !r.Build.Result().Terminal() || slices.ContainsFunc(r.Jobs, func(j *fsm.Job) bool { return j.Status.Placed() }) {
		return path
	}
	g := newGraph(r.Jobs)
	for j := g.last; j != nil; {
		previous, ready := g.predecessor(j), r.Build.CreatedAt
		if previous != nil {
			ready = previous.EndedAt
		}
		path = append(path, measure(j, ready, builds))
		j = previous
	}
	slices.Reverse(path)
	return path
}

// measure divides the time from ready to the end of a job. Earlier runs are left out, because the path covers their time.
func measure(j *fsm.Job, ready time.Time, builds BuildLookup) CriticalPathJob {
	out := CriticalPathJob{Job: j.ID, Name: j.Name, Status: j.Status, Reused: j.ReusedFrom != nil}
	at := ready
	advance := func(to time.Time) time.Duration {
		from := at
		at = later(at, to)
		return at.Sub(from)
	}
	for i, r := range runsOf(j, builds) {
		if r.queuedAt.IsZero() && (i > 0 || j.RequiresApproval()) {
			r.queuedAt = r.start // an unknown wait that may be for a person
		}
		out.Approval += advance(r.queuedAt)
		out.Queue += advance(r.start)
		elapsed := advance(r.end)
		approval := min(r.approval, elapsed)
		out.Approval += approval
		out.Retries += out.Run
		out.Run = elapsed - approval
	}
	out.Approval += advance(j.QueuedAt) // if the job was canceled in the queue
	out.Queue += advance(j.EndedAt)
	return out
}

// graph finds the job that another job of a build waited for. It considers only jobs that took time.
type graph struct {
	jobs []*fsm.Job // by Seq
	last *fsm.Job   // the job that ended last
	// beforePause has, for each job, the one that ended last before the build most recently stood still and waited for a
	// person. The build's duration includes all time until then, whether or not later jobs need that job.
	beforePause map[*fsm.Job]*fsm.Job
	// lastNeeded caches the results of lastDependency, because many paths can lead to one job.
	lastNeeded map[*fsm.Job]*fsm.Job
	onPath     map[*fsm.Job]bool
}

func newGraph(jobs []*fsm.Job) *graph {
	g := &graph{
		jobs: jobs, beforePause: map[*fsm.Job]*fsm.Job{}, lastNeeded: map[*fsm.Job]*fsm.Job{}, onPath: map[*fsm.Job]bool{},
	}
	byStart := slices.DeleteFunc(slices.Clone(jobs), func(j *fsm.Job) bool { return !tookTime(j) })
	slices.SortStableFunc(byStart, func(a, b *fsm.Job) int { return firstActive(a).Compare(firstActive(b)) })
	var beforePause *fsm.Job
	for _, j := range byStart {
		if g.last != nil && firstActive(j).After(g.last.EndedAt) {
			beforePause = g.last
		}
		if beforePause != nil {
			g.beforePause[j] = beforePause
		}
		g.last = endedLater(j, g.last)
	}
	return g
}

// tookTime reports whether a job was queued in its own build, and has ended. Skipped, rejected and carried-over jobs, and
// those whose dependencies failed, took no time.
func tookTime(j *fsm.Job) bool {
	return j.TakenFrom == nil && !j.QueuedAt.IsZero() && !j.EndedAt.IsZero()
}

// firstActive returns the earliest known time at which a job was queued or placed.
func firstActive(j *fsm.Job) time.Time {
	if len(j.Attempts) > 0 && j.Attempts[0].AssignedAt.Before(j.QueuedAt) {
		return j.Attempts[0].AssignedAt
	}
	return j.QueuedAt
}

// endedLater returns the job that ended later, or a if both ended at once. Either may be nil.
func endedLater(a, b *fsm.Job) *fsm.Job {
	if a == nil || b != nil && b.EndedAt.After(a.EndedAt) {
		return b
	}
	return a
}

// predecessor returns the job before j on the path, or nil. It never returns a job twice, whatever the recorded times are.
func (g *graph) predecessor(j *fsm.Job) *fsm.Job {
	g.onPath[j] = true
	if previous := endedLater(g.lastDependency(j), g.beforePause[j]); !g.onPath[previous] {
		return previous
	}
	return nil
}

// lastDependency returns the dependency of j that ended last, or nil. The job that added j to the build is one. A
// dependency that took no time, or was canceled early, passes on its own dependencies.
func (g *graph) lastDependency(j *fsm.Job) *fsm.Job {
	last, known := g.lastNeeded[j]
	if known || j.ID.Seq == 0 {
		return last
	}
	for _, seq := range append(slices.Clip(j.Needs), j.Parent) {
		need := g.jobs[seq]
		if tookTime(need) {
			last = endedLater(last, need)
		}
		last = endedLater(last, g.lastDependency(need))
	}
	g.lastNeeded[j] = last
	return last
}
