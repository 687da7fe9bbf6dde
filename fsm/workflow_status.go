package fsm

// This file gives each job of a workflow a commit status, under the name that the forge's own CI would use, so that
// existing required checks match it. Jobs can share a name, also across the events of a commit. The status then
// combines them, so that a success never replaces a failure.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// checkName returns the name that GitHub displays for a job, such as "CI / test (push)". The event is not always the
// one that the workflow sees. A user chooses that of a manual build, which must not satisfy a required check.
func checkName(workflow string, j *Job, c *Commit) string {
	return strings.TrimSpace(fmt.Sprintf("%s / %s (%s)", workflow, cmp.Or(j.workflow().Title, j.Name), c.workflowEvent()))
}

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

// key returns the name of the group as a forge compares it.
func (g statusGroup) key() string { return strings.ToLower(g.name) }

// updated returns the jobs that decide the group's status. runs is the result of latestRuns.
func (g statusGroup) updated(runs map[string][]*Job) []*Job {
	if runs == nil {
		return g.jobs
	}
	return runs[g.key()]
}

// workflowStatusName returns the name of a job's commit status. A required check on GitHub matches the job's title
// alone, and ignores manual and scheduled runs. On Gitea and Forgejo it matches the whole name, in which a workflow
// without a name is empty.
func workflowStatusName(forge TargetKind, j *Job, c *Commit) string {
	switch w := j.workflow(); {
	case forge == KindGitHub && c.Event != EventManual && c.Event != EventSchedule && !isReservedStatus(w.Title):
		return cmp.Or(w.Title, j.Name)
	case forge == KindGitea && w.Workflow == w.File:
		return checkName("", j, c)
	}
	return checkName(j.workflow().Workflow, j, c)
}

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
		name := left.avoid(workflowStatusName(forge.Kind, j, &b.Commit), j)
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
	groups, unapproved := tx.workflowStatusGroups(forge, b)
	var others map[string][]statusShare // computed only if a status has changed
	var runs map[string][]*Job
	return tx.enqueueStatuses(forge, b, groups, unapproved, b.WorkflowStatuses, func(i int) *JobStatus {
		if others == nil {
			others, runs = tx.statusShares(forge, b), tx.latestRuns(forge, b)
		}
		g := groups[i]
		if b.Commit.Activity != nil && !wasSent(b.WorkflowStatuses, i) && !slices.ContainsFunc(g.jobs, givesVerdict) {
			return nil // a success could satisfy a required check before the pull request's own build has reported
		}
		jobs := decidingJobs(statusShare{tx.policy().statusLevel(b), g.updated(runs)}, others[g.key()])
		if len(jobs) == 0 {
			return nil
		}
		s := statusGroup{name: g.name, jobs: jobs, matrix: len(jobs) > 1}.status(nil)
		s.Workflow = jobs[0].workflow().Workflow
		return s
	})
}

// statusShare is the part of one build in a commit status.
type statusShare struct {
	level TrustLevel
	jobs  []*Job
}

func (s statusShare) hasVerdict() bool { return slices.ContainsFunc(s.jobs, givesVerdict) }

// givesVerdict reports whether a job has or will have a result, because it is neither skipped nor replaced.
func givesVerdict(j *Job) bool { return j.Status != Skipped && j.Cause != CauseReplaced }

func (s statusShare) isSkipped() bool {
	return !slices.ContainsFunc(s.jobs, func(j *Job) bool { return j.Status != Skipped })
}

// statusShares returns the shares of the other builds of b's commit, by the lower-case name of the status. Of the
// builds with the same event and trust level, only the newest that has the name counts.
func (tx *txn) statusShares(forge *NotificationTarget, b *Build) map[string][]statusShare {
	type source struct {
		name  string
		event Event
		level TrustLevel
	}
	shares, seen, own := make(map[string][]statusShare), make(map[source]bool), tx.policy().statusLevel(b)
	for _, id := range slices.Backward(collect(tx.commits, nameKey(b.Commit.SHA, ""))) {
		other, _ := tx.builds.Get(id.key())
		c, o, level := &b.Commit, &other.Commit, tx.policy().statusLevel(other)
		if c.Repo != o.Repo || c.host() != o.host() || tx.statusRef(forge, c) != tx.statusRef(forge, o) ||
			c.Event == o.Event && !level.outranks(own) || other.Unreported || other.StatusWithheld || o.Bundle != "" {
			continue
		}
		groups, unapproved := tx.workflowStatusGroups(forge, other)
		runs := tx.latestRuns(forge, other)
		for i, g := range groups {
			from := source{g.key(), o.Event, level}
			// A build that has ended no longer records which statuses it has sent.
			sent := wasSent(other.WorkflowStatuses, i) || level.outranks(own) && g.ended()
			if !seen[from] && (sent || !slices.ContainsFunc(g.jobs, unapproved)) {
				seen[from], shares[from.name] = true, append(shares[from.name], statusShare{level, g.updated(runs)})
			}
		}
	}
	return shares
}

// decidingJobs returns the jobs that a status describes: those of the highest trust level that has a verdict. It returns
// none if own must yield to a higher level. A job that was only skipped there must not hide the result of one that ran.
func decidingJobs(own statusShare, others []statusShare) []*Job {
	best := own
	for _, other := range others {
		switch {
		case other.level.outranks(own.level) && (!other.isSkipped() || !own.hasVerdict()):
			return nil
		case !other.hasVerdict(), own.level.outranks(other.level) && !own.isSkipped():
		case !best.hasVerdict() || other.level.outranks(best.level):
			best = other
		case other.level == best.level:
			best.jobs = slices.Concat(best.jobs, other.jobs)
		}
	}
	return best.jobs
}
