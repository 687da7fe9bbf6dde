package insights

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// BuildLookup finds the build that a trigger job has started. ok is false if it is no longer kept.
type BuildLookup func(fsm.BuildID) (b *fsm.Build, ok bool)

// run is one attempt of a job, or the only execution of a trigger job.
type run struct {
	queuedAt   time.Time // zero if it is not recorded
	start, end time.Time // equal if the attempt never started
	approval   time.Duration
	status     fsm.Status
	cause      fsm.Cause
	reused     bool // it only fetched the result of an earlier job
	resumed    bool // it continued from a checkpoint
}

// runTime returns the duration without the waits for approval.
func (r *run) runTime() time.Duration { return max(0, r.end.Sub(r.start)-r.approval) }

// isVerdict reports whether the run's status is a result of the job's own work. A lost node, a cancellation and a
// rejected step are not.
func (r *run) isVerdict() bool {
	if r.reused || r.cause == fsm.CauseNodeLost || r.cause == fsm.CauseRejected {
		return false
	}
	return r.status == fsm.Passed || r.status == fsm.Failed || r.status == fsm.Errored
}

// isComplete reports whether the run did all of the job's work. Only such a run shows how long the job takes.
func (r *run) isComplete() bool { return r.status == fsm.Passed && !r.reused && !r.resumed }

// RunTime returns how long a job took to do all of its work, without waits at manual steps. ok is false if the job has
// not passed, or if it has skipped work by reusing a result or a checkpoint.
func RunTime(j *fsm.Job, builds BuildLookup) (d time.Duration, ok bool) {
	runs := runsOf(j, builds)
	if j.Status != fsm.Passed || len(runs) == 0 {
		return 0, false
	}
	last := runs[len(runs)-1]
	return last.runTime(), last.isComplete()
}

// runsOf returns the runs of a job that have ended, oldest first. A job whose result was carried over from the build
// that was retried has none.
func runsOf(j *fsm.Job, builds BuildLookup) (runs []run) {
	if j.TakenFrom != nil {
		return nil
	}
	if j.Downstream != 0 && j.Status.Terminal() {
		return []run{triggerRun(j, builds)}
	}
	for i := range j.Attempts {
		a := &j.Attempts[i]
		if a.EndedAt.IsZero() {
			break
		}
		r := run{queuedAt: queuedAt(j, i), start: startOf(a), end: a.EndedAt, status: a.Status, cause: a.Cause}
		r.approval = stepApprovalWait(j, a, r.start)
		r.reused = j.ReusedFrom != nil && i == len(j.Attempts)-1
		r.resumed = slices.ContainsFunc(a.Steps, func(s fsm.StepResult) bool { return s.Restored })
		runs = append(runs, r)
	}
	return runs
}

// triggerRun returns the run of a trigger job. If the job waits for its build, it also waits for that build's approvals.
func triggerRun(j *fsm.Job, builds BuildLookup) run {
	r := run{queuedAt: j.QueuedAt, start: j.StartedAt, end: j.EndedAt, status: j.Status, cause: j.Cause}
	if !r.end.After(r.start) {
		return r
	}
	if b, ok := builds(j.Downstream); ok {
		// The job ends before the build if that has failed so far. Later waits are not the job's.
		r.approval = min(b.ApprovalWait, max(0, r.end.Sub(r.start)-b.Duration()))
	}
	return r
}

// queuedAt returns the time at which the job was queued for attempt i. A retry by a user overwrites Job.QueuedAt, so the
// time is zero for the first attempt of each earlier run.
func queuedAt(j *fsm.Job, i int) time.Time {
	var previousEnd time.Time
	if i > 0 {
		previousEnd = j.Attempts[i-1].EndedAt
	}
	if j.QueuedAt.After(previousEnd) && !j.QueuedAt.After(j.Attempts[i].AssignedAt) {
		return j.QueuedAt
	}
	for _, earlier := range j.EarlierRuns {
		if earlier.Attempts == i {
			return time.Time{}
		}
	}
	return previousEnd
}

// startOf returns the start of an attempt. A node can report the result of a short attempt without reporting its start.
func startOf(a *fsm.Attempt) time.Time {
	if a.Status == fsm.Canceled || a.Cause == fsm.CauseNodeLost {
		return cmp.Or(a.StartedAt, a.EndedAt)
	}
	return cmp.Or(a.StartedAt, a.AssignedAt)
}

// stepApprovalWait returns the time in which an attempt only waited at manual steps. A step starts after its approval, so
// that is the time before it in which no other step ran.
func stepApprovalWait(j *fsm.Job, a *fsm.Attempt, start time.Time) (wait time.Duration) {
	isManual := func(s pipeline.Step) bool { return s.When.Manual && s.Skip == "" }
	if j.Spec == nil || !slices.ContainsFunc(j.Spec.Steps, isManual) {
		return 0
	}
	if len(a.Steps) == 0 && a.Cause == fsm.CauseNodeLost { // it may have waited for hours
		return a.EndedAt.Sub(start)
	}
	steps := slices.Clone(a.Steps)
	slices.SortStableFunc(steps, func(a, b fsm.StepResult) int { return a.StartedAt.Compare(b.StartedAt) })
	idleSince := start
	for _, step := range steps {
		isThis := func(s pipeline.Step) bool { return s.Name == step.Name && isManual(s) }
		if step.StartedAt.After(idleSince) && slices.ContainsFunc(j.Spec.Steps, isThis) {
			wait += step.StartedAt.Sub(idleSince)
		}
		idleSince = later(idleSince, step.EndedAt)
	}
	return min(wait, a.EndedAt.Sub(start)) // steps have the times of their node's clock
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Median sorts all and returns its median, or 0 if it is empty.
func Median(all []time.Duration) time.Duration { return percentile(all, 50) }

// percentile sorts all and returns the value that follows its first p percent, or 0 if it is empty. p must be below 100.
func percentile(all []time.Duration, p int) time.Duration {
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)*p/100]
}
