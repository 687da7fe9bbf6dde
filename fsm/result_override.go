package fsm

// This file lets a later event of a pull request end a failure of its commit. A check of the title, the labels or the
// draft state fails on purpose, and a retry would repeat the old event. Such a failure ends if the job passes for a later
// event, or if the pull request's new state excludes the job. No other skip replaces it.
//
// The reverse also holds, so that a required check does not stay green: the pull request's own status fails with a job
// that fails for a later event, and is pending while such an event runs a job that it has skipped, as after a draft.
// If that job is canceled, so is the status.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// override is the state of a job in an activity's build that counts for earlier builds of its pull request and commit.
type override struct {
	Source sourceID   `json:"source"`
	Result *jobRecord `json:"result"`
}

// covers reports whether the override is about a job that an earlier event has started.
func (o override) covers(source *sourceID, r *jobRecord) bool {
	isEarlier := source.Event == EventPullRequest && source.Ref == o.Source.Ref && r.Origin < o.Result.Origin
	if !isEarlier || source.Level.outranks(o.Source.Level) {
		return false
	}

	isOwn := !source.Activity && source.Base == o.Source.Base
	switch {
	case o.withholdsPass() && r.Status == Skipped:
		return isOwn && nameStandsFor(r.Name, o.Result.Name)
	case o.withholdsPass():
		return isOwn && r.Name == o.Result.Name && o.Result.hasFailed() && !r.hasFailed() && o.Result.replaces(r)
	case r.Status == Passed || r.Status == Skipped || r.Allowed:
		return false
	}

	if o.Result.Status == Skipped {
		return nameStandsFor(o.Result.Name, r.Name)
	}

	// The activities share a source, in which the pass replaces the failure itself.
	return isOwn && r.Name == o.Result.Name && r.Status.Terminal() && o.Result.replaces(r)
}

// withholdsPass reports whether the override's job has failed, or has no result.
func (o override) withholdsPass() bool { return o.lacksResult() || o.Result.hasFailed() }

// lacksResult reports whether the override's job has yet to end, or was canceled.
func (o override) lacksResult() bool { return o.Result.Status == Queued || o.Result.Status == Canceled }

// endsWith reports whether a result of the same or a later event makes the override obsolete.
func (o override) endsWith(source sourceID, r *jobRecord, isWaived bool) bool {
	isLater := source.Ref == o.Source.Ref && r.Origin >= o.Result.Origin && !o.Source.Level.outranks(source.Level)
	isSameJob := nameStandsFor(r.Name, o.Result.Name) || nameStandsFor(o.Result.Name, r.Name)

	switch {
	case r.Status == Queued: // it takes the place of a job that its event cancels
		return isLater && isSameJob && o.lacksResult() && r.Job.Build > o.Result.Job.Build
	case o.Result.Status == Queued:
		return r.Job == o.Result.Job
	case o.Result.Status == Canceled:
		return isLater && isSameJob && (isRealResult(r.Status) || isWaived)
	case o.Result.hasFailed():
		hasRunAgain := r.Name == o.Result.Name && isRealResult(r.Status)
		return isLater && (hasRunAgain || isWaived && nameStandsFor(r.Name, o.Result.Name))
	}
	return isLater && nameStandsFor(o.Result.Name, r.Name) && (o.Result.Status == Skipped || r.hasFailed())
}

// applyOverrides replaces the results that an override covers.
func (r *commitRecord) applyOverrides() {
	for _, o := range r.Overrides {
		for _, s := range r.Sources {
			for i, old := range s.Jobs {
				if !old.Status.Terminal() || !o.covers(&s.ID, old) {
					continue
				}

				changed := r.modify(s.ID)
				if next := old.withResultOf(o.Result); next.Status == Queued {
					changed.open = append(slices.Clip(changed.open), next)
					changed.running = cmp.Or(changed.running, &Build{ID: next.Job.Build, Status: Running})
				} else {
					changed.Jobs[i] = next
				}
			}
		}
	}
}

// withResultOf returns the result of other, under the names of r.
func (r *jobRecord) withResultOf(other *jobRecord) *jobRecord {
	next := *other
	next.Name = r.Name
	next.Groups = r.Groups
	next.Pipeline = r.Pipeline
	next.Workflow = r.Workflow
	next.File = r.File
	next.Partial = r.Partial
	return &next
}

// buildsCoveredBy returns the builds that have a job which the override covers.
func (r *commitRecord) buildsCoveredBy(o override) (ids []BuildID) {
	for _, s := range r.Sources {
		for _, j := range s.Jobs {
			if o.covers(&s.ID, j) {
				ids = append(ids, j.Job.Build)
			}
		}
	}
	return ids
}

// updateOverrides applies the jobs that this command has ended in the build of an open pull request's activity.
func (tx *txn) updateOverrides(id BuildID) {
	b, ok := tx.builds.Get(id.key())
	if !ok || tx.version < stateversion.SafeDefaults || !b.Commit.isPullRequestActivity() {
		return
	}
	if b.Unreported || b.Commit.Bundle != "" || b.Commit.Unverified || len(tx.endedJobs) == 0 {
		return
	}

	results := tx.ownResultsOf(&b.Commit)
	source, origin := tx.sourceOf(b), originOf(tx.builds.Get, b)
	jobs := collect(&tx.jobs, id.key())

	var changed []BuildID
	behind := tx.behindApproval(jobs)
	for _, j := range jobs[1:] {
		isNew := slices.Contains(tx.endedJobs, JobID{Build: id, Seq: j.Parent}) && !j.Status.Terminal() && !behind(j)
		if isNew || slices.Contains(tx.endedJobs, j.ID) {
			changed = append(changed, results.updateOverride(source, newJobRecord(b, origin, j), isWaived(j, jobs))...)
		}
	}
	if len(changed) == 0 {
		return
	}

	stored, _ := tx.endedResults(&b.Commit)
	stored.Overrides = results.Overrides[max(0, len(results.Overrides)-maxRecordedJobs):]
	tx.putCommitRecord(stored)

	slices.Sort(changed)
	for _, id := range slices.Compact(changed) {
		tx.resendStatuses(id)
	}
}

// updateOverride applies one result, and returns the builds whose statuses that changes.
func (r *commitRecord) updateOverride(source sourceID, result *jobRecord, isWaived bool) (changed []BuildID) {
	wasPending := false
	r.Overrides = slices.DeleteFunc(r.Overrides, func(o override) bool {
		ends := o.endsWith(source, result, isWaived)
		if ends {
			wasPending = wasPending || o.Result.Status == Queued
			changed = append(changed, r.buildsCoveredBy(o)...)
		}
		return ends
	})

	o := override{source, result}
	if result.Status == Canceled && (!wasPending || result.Optional) {
		return changed
	}
	if result.Status != Passed && !isWaived && !o.withholdsPass() {
		return changed
	}

	covered := r.buildsCoveredBy(o)
	if len(covered) > 0 {
		r.Overrides = append(r.Overrides, o)
	}
	return append(changed, covered...)
}

// isWaived reports whether j was skipped because the state of its pull request excludes it, or a job that it needs.
func isWaived(j *Job, jobs []*Job) bool {
	for range jobs {
		spec := j.declared().Spec
		if j.Status != Skipped || j.Cause == CauseNeeds || j.wasNotRunHere() {
			return false
		}
		if spec.Skip != "" {
			return spec.Waived
		}

		i := slices.IndexFunc(j.Needs, func(seq uint32) bool { return jobs[seq].Status == Skipped })
		if i < 0 {
			break
		}
		j = jobs[j.Needs[i]]
	}
	return false
}

// resendStatuses sends the statuses of a build again, including the results that an unfinished one has already sent.
func (tx *txn) resendStatuses(id BuildID) {
	old, ok := tx.builds.Get(id.key())
	if !ok {
		return
	}

	reopen := strings.NewReplacer(string(statusFailure), string(statusOutweighed), string(statusFinal), string(statusPending))
	b := *old
	b.JobStatuses = reopen.Replace(b.JobStatuses)
	b.WorkflowStatuses = reopen.Replace(b.WorkflowStatuses)
	if !b.Status.Terminal() {
		tx.putBuild(&b)
	}

	tx.notifyForge(&b)
	tx.notifyJobs(id)
}
