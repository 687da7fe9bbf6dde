package fsm

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// CancelJob cancels one job and leaves the rest of its build running. A waiting job ends immediately, and a placed
// job ends once its node has stopped it. Canceling the first plan job cancels its build. It fails with
// ErrUnknownJob or ErrJobEnded.
type CancelJob struct {
	Job JobID  `json:"job"`
	By  string `json:"by"`
	// ReplacedBy is set instead of By if that build has used the job's concurrency group while a server delayed the job.
	// The command then fails with ErrNotQueued unless the job is queued.
	ReplacedBy BuildID `json:"replaced_by,omitempty" since:"12"`
}

func (tx *txn) cancelJob(c *CancelJob) error {
	j, ok := tx.jobs.Get(c.Job.key())
	switch {
	case tx.version < stateversion.Repos:
		return fmt.Errorf("%w: upgrade all nodes before you cancel a single job", ErrVersionTooNew)
	case c.By == "" && c.ReplacedBy == 0:
		return fmt.Errorf("%w: a cancellation requires a user", ErrInvalid)
	case !ok:
		return ErrUnknownJob
	case j.Status.Terminal():
		return ErrJobEnded
	case c.ReplacedBy != 0:
		return tx.replaceDelayed(j, c.ReplacedBy)
	case j.CanceledBy != "":
		tx.abandonDeployments(j.ID.key())
		return nil // a duplicate is not an error
	case j.ID.Seq == 0:
		return tx.cancelBuild(&CancelBuild{Build: j.ID.Build, By: c.By})
	}
	tx.audit(AuditEvent{Did: AuditJobCanceled, By: c.By, On: j.ID.String(), Repo: j.Repo, Build: j.ID.Build})
	tx.clearVerdict(j)
	tx.recordCancel(j.ID.Build, j.ID.Seq, 0)
	next := *j
	next.CanceledAlone = true
	tx.stopJob(&next, c.By, 0)
	tx.abandonDeployments(j.ID.key())
	return nil
}

// checkJobRetry returns an error unless a job of the build old can be retried by itself.
func (tx *txn) checkJobRetry(old *Build, seq uint32) error {
	j, ok := tx.jobs.Get(JobID{Build: old.ID, Seq: seq}.key())
	switch {
	case tx.version < stateversion.Repos:
		return fmt.Errorf("%w: upgrade all nodes before you retry a single job", ErrVersionTooNew)
	case !ok:
		return ErrUnknownJob
	case !old.Status.Terminal() && !tx.canReopen(old):
		return ErrUnfinished
	case !j.Status.Terminal():
		return fmt.Errorf("%w, and job %s is %s", ErrUnfinished, j.ID, j.Status)
	case j.Status == Skipped:
		return fmt.Errorf("%w: %s", ErrNotRunnable, j.Message)
	}
	if r, o := checkNeeds(tx.jobs.Get, j.withoutRunCancel(), tx.version); r == unrunnable {
		return fmt.Errorf("%w: %s", ErrNotRunnable, o.Message)
	}
	return nil
}

// jobsToRerun returns the Seq of each job that runs again when jobs of old are retried: those jobs, the siblings
// that their failure canceled, their direct and indirect dependents, and the dependencies whose artifacts they need but
// which have expired.
func (tx *txn) jobsToRerun(old *Build, retried ...uint32) map[uint32]bool {
	jobs := make([]*Job, old.Jobs)
	for i := range old.Jobs {
		jobs[i], _ = tx.jobs.Get(JobID{Build: old.ID, Seq: i}.key())
	}
	rerun := make(map[uint32]bool)
	var list []uint32
	add := func(seq uint32) {
		if !rerun[seq] {
			rerun[seq], list = true, append(list, seq)
		}
	}
	for _, seq := range retried {
		add(seq)
		for _, j := range jobs {
			canceled := j.Cause == CauseFailFast || j.FailedSibling != "" && !j.Status.Terminal()
			wasBehind := jobs[seq].endsSequence() && j.FailedSibling == jobs[seq].Name && tx.version >= stateversion.SafeDefaults
			if canceled && (wasBehind || jobs[seq].failsFast(j)) {
				add(j.ID.Seq)
			}
		}
	}
	for i := 0; i < len(list); i++ {
		for _, j := range jobs {
			if slices.Contains(j.Needs, list[i]) {
				add(j.ID.Seq)
			}
		}
	}
	tx.addExpiredNeeds(jobs, rerun)
	return rerun
}

// addExpiredNeeds adds the dependencies whose artifacts the jobs in rerun need, but which have expired. A deployment is not
// repeated for its artifacts.
func (tx *txn) addExpiredNeeds(jobs []*Job, rerun map[uint32]bool) {
	queue := slices.DeleteFunc(slices.Clone(jobs), func(j *Job) bool { return !rerun[j.ID.Seq] })
	for ; len(queue) > 0; queue = queue[1:] {
		spec := queue[0].declared().Spec
		for _, seq := range queue[0].Needs {
			need := jobs[seq]
			if rerun[seq] || !need.CountsAsPassed() || !tx.artifactsExpired(need) {
				continue
			}

			isUnused := spec.Skip != "" || spec.NeedOf(need.Spec).NoArtifacts
			if tx.version < stateversion.SafeDefaults || !isUnused && need.Environment() == "" {
				rerun[seq] = true
				queue = append(queue, need)
			}
		}
	}
}

// auditManualBuild records a build that a user started or retried. A push is not recorded, even if an API token
// reported it.
func (tx *txn) auditManualBuild(b *Build) {
	if tx.version < stateversion.Repos || b.By == "" || isPush(b.Key, &b.Commit) {
		return
	}
	event := AuditEvent{Did: AuditBuildStarted, By: b.By, On: b.Commit.Ref, Repo: b.Commit.Repo, Build: b.ID}
	switch {
	case b.RetryJob != 0:
		event.Did, event.On = AuditJobRetried, JobID{Build: b.RetryOf, Seq: b.RetryJob}.String()
	case b.RetryOf != 0:
		event.Did, event.On = AuditBuildRetried, fmt.Sprint(b.RetryOf)
	case b.Commit.Event == EventSchedule:
		event.Did, event.On = AuditScheduleFired, b.Commit.Branch()
	}
	tx.audit(event)
}
