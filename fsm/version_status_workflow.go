package fsm

// This file decides the statuses of workflows before state version 12, as a rolling upgrade and old logs need. Do not change it.

import (
	"slices"
	"strings"
)

// enqueueSharedStatuses returns the new value of b.WorkflowStatuses.
func (tx *txn) enqueueSharedStatuses(forge *NotificationTarget, b *Build) string {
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
	for _, id := range slices.Backward(collect(&tx.commits, nameKey(b.Commit.SHA, ""))) {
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

// key returns the name of the group as a forge compares it.
func (g statusGroup) key() string { return strings.ToLower(g.name) }

// updated returns the jobs that decide the group's status. runs is the result of latestRuns.
func (g statusGroup) updated(runs map[string][]*Job) []*Job {
	if runs == nil {
		return g.jobs
	}
	return runs[g.key()]
}

// latestRuns returns the jobs of a pull request's commit, by the lower-case name of their status. An activity runs only
// some workflows again, so each job counts with its newest verdict, and a job that is skipped hides none. The result is
// nil if the commit has no build of an activity.
func (tx *txn) latestRuns(forge *NotificationTarget, b *Build) map[string][]*Job {
	builds := tx.pullRequestBuilds(b)
	if !slices.ContainsFunc(builds, func(b *Build) bool { return b.Commit.Activity != nil }) {
		return nil
	}
	runs := make(map[string][]*Job)
	for _, other := range builds {
		groups, unapproved := tx.workflowStatusGroups(forge, other)
		for _, g := range groups {
			for _, j := range g.jobs {
				jobs := runs[g.key()]
				switch i := slices.IndexFunc(jobs, func(newer *Job) bool { return newer.Name == j.Name }); {
				case other.ID != b.ID && unapproved(j):
				case i < 0:
					runs[g.key()] = append(jobs, j)
				case !givesVerdict(jobs[i]) && givesVerdict(j):
					jobs[i] = j
				}
			}
		}
	}
	return runs
}

// pullRequestBuilds returns the builds of b's pull request, commit and trust level that have reported to the forge,
// newest first. Of those that are not for an activity, it has only b or else the newest.
func (tx *txn) pullRequestBuilds(b *Build) (builds []*Build) {
	c, p := &b.Commit, tx.policy()
	if c.Event != EventPullRequest {
		return nil
	}
	hasOwn := c.Activity == nil
	for _, id := range slices.Backward(collect(&tx.commits, nameKey(c.SHA, ""))) {
		other, _ := tx.builds.Get(id.key())
		switch o := &other.Commit; {
		case id == b.ID:
			builds = append(builds, b)
		case o.Event != c.Event || !sameRef(c, o) || p.statusLevel(other) != p.statusLevel(b):
		case other.Unreported || other.StatusWithheld || other.Jobs < 2 || o.Activity == nil && hasOwn:
		default:
			builds, hasOwn = append(builds, other), hasOwn || o.Activity == nil
		}
	}
	return builds
}
