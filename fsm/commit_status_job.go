package fsm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// JobStatus is the commit status of one job, or the combined status of the jobs of a matrix.
type JobStatus struct {
	// Name is the name of the job or matrix. No other status of the build has the same name, even in another case.
	Name string `json:"name"`
	// Status is Queued until the job, or every job of the matrix, has ended.
	Status Status `json:"status"`
	// Job is the job that the status describes. For a matrix it is the job with the most severe result.
	Job      JobID         `json:"job"`
	Message  string        `json:"message,omitempty"`
	Allowed  bool          `json:"allowed,omitempty"`  // the job did not pass, but has allow_failure
	Duration time.Duration `json:"duration,omitempty"` // of a single job
	// Matrix is the number of jobs in the matrix, or 0 for a single job. Failed of them did not pass.
	Matrix int `json:"matrix,omitempty"`
	Failed int `json:"failed,omitempty"`
	// Pipeline is true if Name is a pipeline of a directory. Matrix and Failed then count its jobs.
	Pipeline bool `json:"pipeline,omitempty"`
	// Workflow names the workflow of the job. Name is then the whole name of the commit status; see workflow_status.go.
	Workflow string `json:"workflow,omitempty"`
}

const (
	// maxMatrixStatuses is the size of the largest matrix whose jobs have statuses of their own. A larger matrix has
	// only the combined status, because it would use up the forge's rate limit.
	maxMatrixStatuses = 20
	maxStatusMessage  = 500 // bytes
)

// statusGroup holds the jobs that one JobStatus describes.
type statusGroup struct {
	name     string
	jobs     []*Job
	matrix   bool // the jobs have a combined result
	pipeline bool
}

// statusGroups returns the groups of a build's jobs, without the first plan job. The position of a group never changes:
// a placeholder's groups describe the jobs that replace it, and the groups of other added jobs follow at the end.
func statusGroups(jobs []*Job) (groups []statusGroup) {
	for rest := jobs[1:]; len(rest) > 0; {
		first, size := rest[0].declared(), 1
		if first.workflow() != nil {
			rest = rest[1:]
			continue
		}
		matrix := first.Spec.Of
		for matrix != "" && size < len(rest) && rest[size].declared().Spec.Of == matrix && rest[size].Parent == first.Parent {
			size++
		}
		parent := jobs[first.Parent]
		replaces := parent.IsFollowUp() && !plansGeneratedFile(parent.Placeholder)
		if matrix != "" && !replaces {
			groups = append(groups, statusGroup{name: matrix, jobs: withReplacements(rest[:size], jobs), matrix: true})
		}
		hasOwnStatus := size <= maxMatrixStatuses && (!replaces || matrix != parent.Placeholder.Of)
		for i := 0; i < size && hasOwnStatus; i++ {
			g := statusGroup{name: rest[i].declared().Name, jobs: withReplacements(rest[i:i+1], jobs)}
			g.matrix = g.jobs[0].Name != g.name && g.jobs[0].Spec.Of == g.name // it came from an output
			groups = append(groups, g)
		}
		rest = rest[size:]
	}
	return groups
}

// withReplacements returns members, with the jobs that have replaced a placeholder instead of that placeholder.
func withReplacements(members, all []*Job) (result []*Job) {
	for _, j := range members {
		before := len(result)
		if j.IsFollowUp() && !plansGeneratedFile(j.Placeholder) {
			for _, other := range all[j.ID.Seq:] {
				if other.Parent == j.ID.Seq {
					result = append(result, other)
				}
			}
		}
		if len(result) == before {
			result = append(result, j)
		}
	}
	return result
}

// has is the jobSelector of a group of a pipeline file.
func (g statusGroup) has(_ *sourceID, j *jobRecord) bool {
	if g.pipeline {
		return j.Pipeline == g.name
	}
	return j.File == "" && slices.Contains(j.Groups, g.name)
}

func (g statusGroup) ended() bool {
	return !slices.ContainsFunc(g.jobs, func(j *Job) bool { return !j.Status.Terminal() })
}

// status returns the group's current status. earlier are the groups that precede it in the build.
func (g statusGroup) status(earlier []statusGroup) *JobStatus {
	j := g.jobs[0]
	s := &JobStatus{Name: g.name, Status: Queued, Job: j.ID, Pipeline: g.pipeline}
	// GitHub compares names without regard to case, so one job's success could replace another's failure.
	if slices.ContainsFunc(earlier, func(e statusGroup) bool { return strings.EqualFold(e.name, g.name) }) {
		s.Name = fmt.Sprintf("%s #%d", g.name, j.ID.Seq)
	}
	if g.matrix {
		s.Matrix = len(g.jobs)
	}
	switch {
	case !g.ended():
	case g.matrix:
		s.combine(g.jobs)
	default:
		s.Status, s.Message, s.Allowed = j.Status, j.Message, j.Allowed()
		if !j.StartedAt.IsZero() {
			s.Duration = max(0, j.EndedAt.Sub(j.StartedAt))
		}
	}
	s.Message = statusMessage(s.Message)
	return s
}

// combine sets the result of a matrix whose jobs have ended, and names the job with the most severe one.
func (s *JobStatus) combine(jobs []*Job) {
	isPlan := func(j *Job) bool { return j.needsResult() == "" } // it has passed, and has added no job
	if matrixResult(jobs) == resultSkipped && !slices.ContainsFunc(jobs, isPlan) {
		s.Status, s.Message = Skipped, jobs[0].Message
		return
	}

	s.Status = Passed
	for _, j := range jobs {
		if j.Status == Skipped || j.CountsAsPassed() {
			continue
		}

		s.Failed++
		if severity(j.Status) > severity(s.Status) {
			s.Status, s.Job, s.Message = j.Status, j.ID, j.Name+": "+j.Message
		}
	}
}

// behindApproval returns a function that reports whether a job has not run because it, or a job that it depends on,
// has not been approved or needs a rollback. jobs are all jobs of the build.
func (tx *txn) behindApproval(jobs []*Job) func(*Job) bool {
	return tx.behindJobs(jobs, (*Job).RequiresApproval)
}

// behindJobs is behindApproval for only the approvals of the jobs that isGate selects.
func (tx *txn) behindJobs(jobs []*Job, isGate func(*Job) bool) func(*Job) bool {
	refused := func(j *Job) bool {
		return tx.version >= stateversion.Outcomes && j.Status == Canceled && j.Cause == CauseRejected
	}
	holds := func(j *Job) bool { return isGate(j) || tx.plansHeldJob(j) || refused(j) }
	if !slices.ContainsFunc(jobs, holds) {
		return func(*Job) bool { return false }
	}
	known, behind := make([]bool, len(jobs)), make([]bool, len(jobs))
	var check func(*Job) bool
	check = func(j *Job) bool {
		if seq := j.ID.Seq; !known[seq] {
			known[seq] = true
			waited := j.QueuedAt.IsZero() && (j.Status != Skipped || j.Cause == CauseNeeds) && j.Status != Errored
			behind[seq] = tx.plansHeldJob(j) || refused(j) ||
				waited && (isGate(j) || slices.ContainsFunc(slices.Collect(dependencies(tx.jobs.Get, j, tx.version)), check))
		}
		return behind[j.ID.Seq]
	}
	return check
}

// plansHeldJob reports whether j is a follow-up plan job without a result, whose placeholder requires an approval.
func (tx *txn) plansHeldJob(j *Job) bool {
	if !j.IsFollowUp() || j.Status.Terminal() && j.Status != Canceled {
		return false
	}
	return j.Placeholder.When.Manual || tx.policy().needsApprover(j.declared())
}

// sharesStatusWith reports whether a status of j also waits for the approval of another job of its build.
func (j *Job) sharesStatusWith(unapproved *Job) bool {
	switch {
	case j.Spec == nil || unapproved.Spec == nil:
		return false
	case j.workflow() != nil && unapproved.workflow() != nil:
		return strings.EqualFold(j.title(), unapproved.title()) || j.Parent != 0 && j.Parent == unapproved.Parent
	}

	isSameMatrix := j.declared().Spec.DeclaredName() == unapproved.declared().Spec.DeclaredName()
	return isSameMatrix || unapproved.blocksCommit() && j.pipeline() != "" && j.pipeline() == unapproved.pipeline()
}
