package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// SetJobStatuses turns a forge's commit statuses for jobs on or off. A build that has sent job statuses still sends
// their results. The command does nothing if the forge does not exist.
type SetJobStatuses struct {
	Name string `json:"name"` // from ForgeTargetName
	On   bool   `json:"on,omitempty"`
	By   string `json:"by"`
}

// The audit actions of SetJobStatuses.
const (
	AuditJobStatusesOn  AuditAction = "job_statuses_on"
	AuditJobStatusesOff AuditAction = "job_statuses_off"
)

func (tx *txn) setJobStatuses(c *SetJobStatuses) error {
	if tx.version < stateversion.Trust {
		return fmt.Errorf("%w: upgrade all nodes before you turn on job statuses", ErrVersionTooNew)
	}
	old, ok := tx.targets.Get([]byte(c.Name))
	if !ok || old.Kind == KindWebhook || old.JobStatuses == c.On {
		return nil
	}
	next := *old
	next.JobStatuses = c.On
	tx.putTarget(&next)
	event := AuditEvent{Did: AuditJobStatusesOff, By: c.By, On: next.Short()}
	if c.On {
		event.Did = AuditJobStatusesOn
	}
	tx.audit(event)
	return nil
}

// The values in Build.JobStatuses.
const (
	statusUnsent     = '-'
	statusPending    = 'p'
	statusFinal      = 'f'
	statusFailure    = 'x' // final, and not a success; before stateversion.Outcomes, that is statusFinal too
	statusOutweighed = 'o' // its own jobs have ended without a failure, but another build's failure was sent
)

// notifyJobs enqueues the job statuses of a build that have changed. Each is sent as pending and with its result, so
// placing and starting a job, and its further attempts, cost nothing.
//
// A job that is behind an approval gets no status. A pending one would keep the commit pending until a user decides,
// and a success would satisfy branch protection with a job that never ran.
func (tx *txn) notifyJobs(id BuildID) {
	b, ok := tx.builds.Get(id.key())
	if !ok || b.Unreported || b.StatusWithheld || b.Jobs < 2 || tx.version < stateversion.Trust {
		return
	}
	sent, workflowSent := "", ""
	forge, ok := tx.forgeOf(&b.Commit)
	if ok && (b.JobStatuses != "" || (forge.JobStatuses || tx.hasPipelines(b)) && tx.startsJobStatuses(forge, b)) {
		sent = tx.enqueueJobStatuses(forge, b)
	}
	if ok && (b.WorkflowStatuses != "" || tx.hasWorkflows(b) && tx.startsJobStatuses(forge, b)) {
		workflowSent = tx.enqueueWorkflowStatuses(forge, b)
	}
	if b.Status.Terminal() {
		sent, workflowSent = "", ""
	}
	if sent != b.JobStatuses || workflowSent != b.WorkflowStatuses {
		next := *b
		next.JobStatuses, next.WorkflowStatuses = sent, workflowSent
		tx.putBuild(&next)
	}
}

// startsJobStatuses reports whether a build that has sent no job statuses yet may send them.
func (tx *txn) startsJobStatuses(forge *NotificationTarget, b *Build) bool {
	if tx.version >= stateversion.SafeDefaults {
		return !tx.leavesStatusToOriginal(b)
	}
	return tx.reportedBuild(forge, b) == b && !tx.yieldsStatus(forge, b)
}

// reportedJobs returns the jobs of b with the results that a forge gets. unapproved reports whether a job keeps its
// group from getting a first status.
func (tx *txn) reportedJobs(b *Build) (jobs []*Job, unapproved func(*Job) bool) {
	jobs = collect(&tx.jobs, b.ID.key())
	behind := tx.behindApproval(jobs)
	jobs = slices.Clone(jobs)
	for i, j := range jobs {
		if behind(j) { // a retried job keeps its earlier result
			jobs[i] = j.lastRun()
		}
	}
	return jobs, func(j *Job) bool { return behind(j) && (len(j.EarlierRuns) == 0 || j.unreleased()) }
}

// jobStatusGroups returns the groups that a forge gets statuses for. unapproved is that of reportedJobs.
func (tx *txn) jobStatusGroups(forge *NotificationTarget, b *Build) (groups []statusGroup, unapproved func(*Job) bool) {
	jobs, unapproved := tx.reportedJobs(b)
	groups = pipelineGroups(jobs, func(j *Job) bool { return unapproved(j) && !j.blocksCommit() })
	if tx.version >= stateversion.Outcomes {
		for i, whole := range pipelineGroups(jobs, func(*Job) bool { return false }) {
			if len(groups[i].jobs) == 0 { // a status that is already pending must end with these jobs
				groups[i] = whole
			}
		}
	}
	if forge.JobStatuses || len(b.JobStatuses) > len(groups) {
		groups = append(groups, statusGroups(jobs)...)
	}
	return groups, unapproved
}

// wasSent reports whether a build has sent the status of its ith group. A restore can hold the jobs of such a group.
func wasSent(states string, i int) bool { return i < len(states) && states[i] != statusUnsent }

// enqueueJobStatuses returns the new value of b.JobStatuses.
func (tx *txn) enqueueJobStatuses(forge *NotificationTarget, b *Build) string {
	groups, unapproved := tx.jobStatusGroups(forge, b)
	if tx.version >= stateversion.SafeDefaults {
		statuses := tx.statusesOf(forge, b)
		return tx.enqueueStatuses(forge, b, groups, unapproved, b.JobStatuses, func(i int) *JobStatus {
			return statuses.ofGroup(groups[i].status(groups[:i]), wasSent(b.JobStatuses, i), statuses.sharesEvent, groups[i].has)
		})
	}

	var yielded map[string]bool // computed only if a status has changed
	return tx.enqueueStatuses(forge, b, groups, unapproved, b.JobStatuses, func(i int) *JobStatus {
		if yielded == nil {
			yielded = tx.yieldedJobStatuses(forge, b)
		}
		if s := groups[i].status(groups[:i]); !yielded[strings.ToLower(s.Name)] {
			return s
		}
		return nil
	})
}

// enqueueStatuses enqueues the status of each group whose state differs from that in previous, and returns the new
// states. status returns nil for a group whose status b must yield.
func (tx *txn) enqueueStatuses(
	forge *NotificationTarget, b *Build, groups []statusGroup, unapproved func(*Job) bool, previous string,
	status func(i int) *JobStatus,
) string {
	sent := bytes.Repeat([]byte{statusUnsent}, len(groups))
	copy(sent, previous)
	build := b.forJobStatus()
	for i, g := range groups {
		state := g.state(tx.version)
		opens := sent[i] == statusUnsent || state == statusPending && tx.version >= stateversion.Outcomes
		if state == sent[i] || len(g.jobs) == 0 || opens && slices.ContainsFunc(g.jobs, unapproved) {
			continue
		}
		n := &Notification{Seq: tx.nextNotification, To: forge.Name, At: tx.now, Build: build, Job: status(i)}
		if n.Job == nil {
			continue
		}

		if state == statusFinal && severity(n.Job.Status) > 0 && !n.Job.Allowed && tx.version >= stateversion.SafeDefaults {
			state = statusOutweighed // a retry ends that failure only when it has passed; see dropObsolete
		}
		if state == sent[i] {
			continue
		}

		sent[i] = state
		if owner := tx.ownerOfCancellation(b, n.Job); owner != nil {
			n.Build = owner.forJobStatus()
		}
		if forge.Kind == KindGitLab {
			tx.setStatusRef(forge, n)
		}
		tx.enqueueNotification(forge, n)
		tx.nextNotification++
	}
	return string(sent)
}

// forJobStatus returns the part of b that a job's status needs. A snapshot has a copy for each notification.
func (b *Build) forJobStatus() *Build {
	part := &Build{ID: b.ID, Commit: b.Commit, Status: b.Status}
	part.Commit.Payload = nil
	return part
}

// ownerOfCancellation returns the more trusted build whose canceled job ends a status of b, or nil. Such a status must
// have nothing of b in it.
func (tx *txn) ownerOfCancellation(b *Build, s *JobStatus) *Build {
	if tx.version < stateversion.SafeDefaults || s.Status != Canceled {
		return nil
	}

	owner, ok := tx.builds.Get(s.Job.Build.key())
	if !ok || !tx.policy().statusLevel(owner).outranks(tx.policy().statusLevel(b)) {
		return nil
	}
	return owner
}

// state returns the group's value for Build.JobStatuses.
func (g statusGroup) state(version uint) byte {
	fails := func(j *Job) bool { return j.Status != Skipped && !j.CountsAsPassed() }
	switch {
	case !g.ended():
		return statusPending
	case version >= stateversion.Outcomes && slices.ContainsFunc(g.jobs, fails):
		return statusFailure
	}
	return statusFinal
}
