package fsm

// A verdict belongs to a job, not to the newest build. This file defines a job's result, and when one replaces another.
// result_commit.go keeps the results of a commit, for its statuses. result_branch.go keeps what they mean for later
// commits of a branch, and environment_service.go what each job has deployed.

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// jobRecord is the result of a job. It does not depend on its build, which may have been archived or deleted.
type jobRecord struct {
	Name   string  `json:"name"` // from recordName
	Job    JobID   `json:"job"`
	Origin BuildID `json:"origin"` // see originOf
	Event  Event   `json:"event"`  // Commit.StatusEvent

	// Status is final, Held if the job is behind an approval, or Queued.
	Status   Status        `json:"status"`
	Message  string        `json:"message,omitempty"`
	Duration time.Duration `json:"duration,omitempty"`
	EndedAt  time.Time     `json:"ended_at,omitzero"`
	EndIndex uint64        `json:"end_index,omitempty"`

	Allowed  bool `json:"allowed,omitempty"`
	Optional bool `json:"optional,omitempty"` // it lacks an approval, and the commit can pass without it
	Prepares bool `json:"prepares,omitempty"` // it is a plan job or an auxiliary one, so its pass is no verdict
	// Steps has a bit for each of the first 64 steps that has failed or, if the job has passed, was skipped.
	Steps uint64 `json:"steps,omitempty"`

	// Groups lists the names of the job's statuses. For a workflow they are titles; see workflowStatusName.
	Groups   []string `json:"groups,omitempty"`
	Pipeline string   `json:"pipeline,omitempty"`
	Workflow string   `json:"workflow,omitempty"`
	File     string   `json:"file,omitempty"`    // of the workflow
	Partial  bool     `json:"partial,omitempty"` // see Job.runsInPart

	interrupted  bool // Build.Interrupted, if the job is held
	mayNotReport bool // it is open, but shares a status with a job that is behind an approval
}

// recordName returns the name under which a job's result is kept. It is unique in a build, and does not change when a
// placeholder becomes a plan job.
func (j *Job) recordName() string {
	switch spec := j.declared().Spec; {
	case spec == nil:
		return followUpName("")
	case plansGeneratedFile(spec):
		return spec.Name + "/"
	case spec.Deferred != nil:
		return followUpName(spec.Name)
	}
	return j.Name
}

// originOf returns the build that b is or retries, as far back as the state has the retries in between.
func originOf(builds buildLookup, b *Build) BuildID {
	for b.RetryOf != 0 && b.RetryOf < b.ID {
		retried, ok := builds(b.RetryOf.key())
		if !ok {
			return b.RetryOf
		}
		b = retried
	}
	return b.ID
}

// isRealResult reports whether a status says something about the commit. A skip, a hold and a cancellation do not.
func isRealResult(s Status) bool { return s == Passed || s == Failed || s == Errored }

// lastRealRun returns the job with its last real result in this build, or j if it has none or was skipped since.
func (j *Job) lastRealRun() *Job {
	if isRealResult(j.Status) || j.Status == Skipped && j.Cause != CauseNeeds {
		return j
	}

	hasAttempts := true
	for i, run := range slices.Backward(j.EarlierRuns) {
		hasAttempts = hasAttempts && run.TakenFrom == nil // see reopened
		if !isRealResult(run.Status) {
			continue
		}

		old := j.inRun(&j.EarlierRuns[i])
		old.EarlierRuns = nil
		old.RunCanceled = nil
		old.Attempts = nil
		if hasAttempts {
			old.Attempts = j.Attempts[:run.Attempts+run.FailedAttempt]
		}

		a, _ := old.Current()
		old.StartedAt, old.EndedAt = a.StartedAt, a.EndedAt
		old.EndIndex = a.EndIndex
		return old
	}
	return j
}

// newJobRecord returns the result of a job of b, without the names of its statuses.
func newJobRecord(b *Build, origin BuildID, j *Job) *jobRecord {
	r := &jobRecord{
		Name: j.recordName(), Job: j.ID, Origin: origin, Event: b.Commit.StatusEvent(),
		Status: j.Status, Message: statusMessage(j.Message), EndedAt: j.EndedAt, EndIndex: j.EndIndex,
		Allowed: j.Allowed(), Prepares: j.prepares(),
	}
	if !j.StartedAt.IsZero() && j.Status.Terminal() {
		r.Duration = max(0, j.EndedAt.Sub(j.StartedAt))
	}

	switch {
	case !j.Status.Terminal():
		r.Status = Queued
	case j.Status == Skipped && j.Cause == CauseNeeds:
		r.Status = Canceled
	case j.isUncounted():
		r.Status = Skipped
	case j.workflow() != nil && b.Commit.Event == EventPullRequest: // a check of labels passes by skipping its step
	case j.Status == Passed && j.SkipsAllSteps():
		r.Status, r.Message = Skipped, "its conditions excluded every step"
	}

	a, _ := j.Current()
	for i, step := range a.Steps[:min(len(a.Steps), 64)] {
		if j.Status == Passed && step.Status == Skipped || j.Status != Passed && step.Status == Failed && !step.Allowed {
			r.Steps |= 1 << i
		}
	}
	return r
}

// setGroups sets the names of the statuses of j, which is one of jobs.
func (r *jobRecord) setGroups(j *Job, jobs []*Job) {
	spec := j.declared().Spec
	switch {
	case spec == nil, spec.Workflow != nil && (j.leftToForge() || j.mayAddNoStatus() && !j.Status.Terminal()):
	case spec.Workflow == nil:
		r.Pipeline = spec.Pipeline
		r.Groups = slices.Compact([]string{spec.Name, spec.DeclaredName()})
	default:
		r.Workflow, r.File = spec.Workflow.Workflow, spec.Workflow.File
		r.Partial = j.runsInPart()
		for ; j.ID.Seq != 0; j = jobs[j.Parent] {
			r.Groups = append(r.Groups, j.title())
		}
	}
}

func statusMessage(message string) string {
	return strings.ToValidUTF8(message[:min(len(message), maxStatusMessage)], "")
}

func (r *jobRecord) hasFailed() bool { return severity(r.Status) >= severity(Failed) && !r.Allowed }

// isVerdict reports whether the job has tested the commit, or has failed to.
func (r *jobRecord) isVerdict() bool {
	return isRealResult(r.Status) && (!r.Prepares || r.hasFailed())
}

// weight orders the kinds of results. One never replaces a kind with a higher weight.
func (r *jobRecord) weight() int {
	switch {
	case isRealResult(r.Status):
		return 2
	case r.Status != Skipped:
		return 1
	}
	return 0
}

// replaces reports whether r counts instead of old, a result of the same job for the same commit and ref.
func (r *jobRecord) replaces(old *jobRecord) bool {
	switch {
	case r.outdates(old), old.outdates(r):
		return r.Status == Skipped
	case r.weight() != old.weight():
		return r.weight() > old.weight()
	case !isRealResult(r.Status):
		return r.Job.Build >= old.Job.Build
	case r.omits(old), old.omits(r):
		return r.hasFailed()
	}
	return cmp.Or(r.end().compare(old.end()), cmp.Compare(r.Job.Build, old.Job.Build)) >= 0
}

// outdates reports whether r is a skip that its build has decided after a later build for the same event had canceled
// the job. The cause of that cancellation, such as a failed dependency, no longer counts.
func (r *jobRecord) outdates(later *jobRecord) bool {
	return r.Status == Skipped && later.Status == Canceled && r.Event == later.Event &&
		r.Job.Build < later.Job.Build && r.end().compare(later.end()) > 0
}

// omits reports whether r is a pass for another event that has left out the work in which failure has failed.
func (r *jobRecord) omits(failure *jobRecord) bool {
	isOfPullRequest := strings.HasPrefix(string(r.Event), string(EventPullRequest)) // a label can satisfy the step
	if r.Event == failure.Event || isOfPullRequest || r.hasFailed() || !failure.hasFailed() {
		return false
	}

	firstFailedStep := failure.Steps & -failure.Steps
	plansOtherJobs := r.Job.Seq == 0 && r.Event == EventSchedule
	return r.Allowed || r.Steps&firstFailedStep != 0 || plansOtherJobs
}

// asJob returns a job with the fields that a status shows.
func (r *jobRecord) asJob() *Job {
	return &Job{
		ID: r.Job, Name: r.Name, Status: r.Status, Message: r.Message,
		StartedAt: r.EndedAt.Add(-r.Duration), EndedAt: r.EndedAt,
		Spec: &pipeline.Job{AllowFailure: r.Allowed, AllowErrors: r.Allowed},
	}
}
