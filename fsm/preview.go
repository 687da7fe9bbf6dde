package fsm

// This file derives states in which the usual rules can be asked about a build that does not exist. Such a state lacks
// the indexes for that build, so it must not be passed to Apply.

import (
	"slices"

	"github.com/codepr/narwhal/pipeline"
)

// Assuming returns a copy of s, only for queries, in which a repository has further settings and environments.
func (s *State) Assuming(repo string, settings map[string]string, environments ...*Environment) *State {
	tx := begin(s, s.index)
	for name, value := range settings {
		tx.settings.Insert(nameKey(repo, name), &Setting{Repo: repo, Name: name, Value: value})
	}

	if old, ok := s.Repo(repo); ok {
		r := *old
		for _, env := range environments {
			if i, exists := r.findEnvironment(env.Name); !exists {
				r.Environments = slices.Insert(slices.Clone(r.Environments), i, env)
			}
		}
		tx.putRepo(&r)
	}
	return tx.commit()
}

// Preview returns a copy of s, only for queries, with a verified build of c. Its jobs have the results that they would
// have if each one that is reached passed.
func (s *State) Preview(c Commit, inputs map[string]string, jobs []pipeline.Job) (*State, *Build) {
	tx := begin(s, s.index)
	b := &Build{
		ID: tx.nextBuild, Commit: c, Inputs: inputs, Status: Running, Jobs: uint32(len(jobs) + 1),
		Verification: Verified, CreatedAt: tx.now,
	}
	b.Commit.PipelinePath = tx.pipelinePath(b, nil)
	tx.builds.Insert(b.ID.key(), b)

	plan := &Job{ID: JobID{Build: b.ID}, Name: PlanName, Kind: KindPlan, Repo: c.Repo, Status: Passed}
	tx.jobs.Insert(plan.ID.key(), plan)

	blocked := jobsOfPlan(b, jobs)
	for _, j := range blocked {
		j.Status = Blocked
		tx.dropPagesEnvironment(j)
		j.Sized, j.MemoryLimit = tx.autoResources(j)
		tx.jobs.Insert(j.ID.key(), j)
	}

	tx.endPreviewJobs(blocked)
	return tx.commit(), b
}

// endPreviewJobs ends the jobs in place, each after its dependencies. A job that needs one that is not run here counts
// as such a job until the end, so that the result has every job that needs a rule.
func (tx *txn) endPreviewJobs(blocked []*Job) {
	var refused []*Job
	end := func(j *Job) bool {
		o, ok := tx.previewOutcome(j)
		if !ok {
			return false
		}

		if o.Cause == CauseNeedsNotRun {
			refused = append(refused, j)
			o.Status, o.Cause = Skipped, CauseNotRunHere
		}
		j.Status, j.Cause, j.Message = o.Status, o.Cause, o.Message
		return true
	}
	for before := 0; len(blocked) != before; {
		before = len(blocked)
		blocked = slices.DeleteFunc(blocked, end)
	}

	for _, j := range refused {
		j.Status, j.Cause = Errored, CauseNeedsNotRun
	}
}

// previewOutcome returns the result of a job in a preview. ok is false until its dependencies have ended.
func (tx *txn) previewOutcome(j *Job) (o Outcome, ok bool) {
	if j.Spec.Skip != "" {
		return Outcome{Status: Skipped, Message: j.Spec.Skip}, true
	}

	r, unmet := checkNeeds(tx.jobs.Get, j, tx.version)
	if o, ok := tx.notRunOutcome(j, r); ok {
		return o, true
	}
	if w := j.workflow(); r == runnable && w != nil && w.EndsEarly != "" {
		return Outcome{Status: Passed, Cause: CauseNotRunHere, Message: w.EndsEarly}, true
	}
	if r == runnable {
		return Outcome{Status: Passed}, true
	}
	return unmet, r == unrunnable
}

// JobStatuses returns the commit statuses that the jobs of b have at a forge. It ignores the commit's other builds.
func (s *State) JobStatuses(forge *NotificationTarget, b *Build) (all []*JobStatus) {
	tx := begin(s, s.index)
	groups, _ := tx.jobStatusGroups(forge, b)
	for i, g := range groups {
		if len(g.jobs) > 0 {
			all = append(all, g.status(groups[:i]))
		}
	}

	groups, _ = tx.workflowStatusGroups(forge, b)
	for _, g := range groups {
		if len(g.jobs) > 0 {
			status := g.status(nil)
			status.Workflow = g.jobs[0].workflow().Workflow
			all = append(all, status)
		}
	}
	return all
}
