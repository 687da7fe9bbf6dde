package fsm

// This file gives each job of a workflow a commit status, under the name that the forge's own CI would use, so that
// existing required checks match it. Jobs can share a name, also across the events of a commit. The status then
// combines them, so that a success never replaces a failure.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// workflowEvent returns GitHub's name for the event that has started a build of c.
func (c *Commit) workflowEvent() string {
	switch {
	case c.Event == EventPullRequest && c.InMergeQueue():
		return "merge_group"
	case c.Event == EventManual:
		return "workflow_dispatch"
	case c.Event == EventTag:
		return "push"
	}
	return string(c.Event)
}

// workflowStatusName returns the name of a job's commit status. A required check on GitHub matches the job's title
// alone, and ignores manual and scheduled runs. On Gitea and Forgejo it matches the whole name, in which a workflow
// without a name is empty.
func workflowStatusName(forge TargetKind, workflow, file, title string, c *Commit) string {
	switch {
	case forge == KindGitHub && c.Event != EventManual && c.Event != EventSchedule && !isReservedStatus(title):
		return title
	case forge == KindGitea && workflow == file:
		workflow = ""
	}
	return checkName(workflow, title, c)
}

// checkName returns the name that GitHub displays for a job, such as "CI / test (push)". The event is not always the
// one that the workflow sees. A user chooses that of a manual build, which must not satisfy a required check.
func checkName(workflow, title string, c *Commit) string {
	return strings.TrimSpace(fmt.Sprintf("%s / %s (%s)", workflow, title, c.workflowEvent()))
}

func (j *Job) statusName(forge TargetKind, c *Commit) string {
	return workflowStatusName(forge, j.workflow().Workflow, j.workflow().File, j.title(), c)
}

// title returns the display name of a workflow's job.
func (j *Job) title() string { return cmp.Or(j.workflow().Title, j.Name) }

// isReservedStatus reports whether a name could be that of a build's status, or of a job's in a pipeline file.
func isReservedStatus(name string) bool { return strings.HasPrefix(strings.ToLower(name), "narwhal/") }

// workflowStatusGroups is jobStatusGroups for the jobs of workflows, with a group for each name. The position of a
// group never changes: a placeholder's group describes the jobs that replace it, and their own groups follow at the end.
func (tx *txn) workflowStatusGroups(forge *NotificationTarget, b *Build) (groups []statusGroup, unapproved func(*Job) bool) {
	jobs, unapproved := tx.reportedJobs(b)
	index, position := make(map[string]int), make([]int, len(jobs))
	left := namesLeftToForge(forge.Kind, jobs, &b.Commit)
	for _, j := range jobs {
		if j.workflow() == nil {
			continue
		}
		name := left.avoid(j.statusName(forge.Kind, &b.Commit), j)
		if _, ok := index[strings.ToLower(name)]; !ok {
			index[strings.ToLower(name)], groups = len(groups), append(groups, statusGroup{name: name})
		}
		position[j.ID.Seq] = index[strings.ToLower(name)]
		if j.needsResult() == "" || j.leftToForge() {
			continue
		}
		if j.Status == Skipped && j.Cause == CauseNeeds { // a success would satisfy a required check
			j = new(*j)
			j.Status = Canceled
		}
		for seq := j.ID.Seq; seq != 0; seq = jobs[seq].Parent {
			if g := &groups[position[seq]]; !slices.Contains(g.jobs, j) {
				g.jobs = append(g.jobs, j)
			}
			if j.runsInPart() { // its placeholder has the plain name
				break
			}
		}
	}

	for i, g := range groups { // no result might follow a pending status
		if !slices.ContainsFunc(g.jobs, func(j *Job) bool { return !j.mayAddNoStatus() }) {
			groups[i].jobs = nil
		}
	}
	return groups, unapproved
}

// enqueueWorkflowStatuses returns the new value of b.WorkflowStatuses.
func (tx *txn) enqueueWorkflowStatuses(forge *NotificationTarget, b *Build) string {
	if tx.version < stateversion.SafeDefaults {
		return tx.enqueueSharedStatuses(forge, b)
	}

	groups, unapproved := tx.workflowStatusGroups(forge, b)
	statuses := tx.statusesOf(forge, b)
	return tx.enqueueStatuses(forge, b, groups, unapproved, b.WorkflowStatuses, func(i int) *JobStatus {
		g, sent := groups[i], wasSent(b.WorkflowStatuses, i)
		if b.Commit.Activity != nil && !sent && !slices.ContainsFunc(g.jobs, givesVerdict) {
			return nil // a success could satisfy a required check before the pull request's own build has reported
		}

		g.matrix = len(g.jobs) > 1
		own := g.status(nil)
		own.Workflow = g.jobs[0].workflow().Workflow

		name, hasSuffix := strings.CutSuffix(g.name, ownStatusSuffix)
		hasWholeJob := slices.ContainsFunc(g.jobs, func(j *Job) bool { return !j.runsInPart() })
		return statuses.ofGroup(own, sent, statuses.sharesRef, func(id *sourceID, j *jobRecord) bool {
			c := &Commit{Event: id.Event, Ref: id.Ref}
			isSameKind := j.Partial && hasSuffix || !j.Partial && hasWholeJob
			return j.File != "" && isSameKind && slices.ContainsFunc(j.Groups, func(title string) bool {
				return strings.EqualFold(workflowStatusName(forge.Kind, j.Workflow, j.File, title, c), name)
			})
		})
	})
}

// givesVerdict reports whether a job has or will have a result, because it is neither skipped nor replaced.
func givesVerdict(j *Job) bool { return j.Status != Skipped && j.Cause != CauseReplaced }
