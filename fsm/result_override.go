package fsm

// This file lets a later event of a pull request end a failure of its commit. A check of the title, the labels or the
// draft state fails on purpose, and a retry would repeat the old event. Such a failure ends if the job passes for a later
// event, or if the pull request's new state excludes the job. No other skip replaces it.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// override is a pass or a skip in an activity's build that counts for earlier builds of its pull request and commit.
type override struct {
	Source sourceID   `json:"source"`
	Result *jobRecord `json:"result"`
}

// covers reports whether the override is about a job that an earlier event has started.
func (o override) covers(source *sourceID, r *jobRecord) bool {
	isEarlier := source.Event == EventPullRequest && source.Ref == o.Source.Ref && r.Origin < o.Result.Origin
	if !isEarlier || source.Level.outranks(o.Source.Level) || r.Status == Passed || r.Status == Skipped || r.Allowed {
		return false
	}

	if o.Result.Status == Skipped {
		return nameStandsFor(o.Result.Name, r.Name)
	}

	// The activities share a source, in which the pass replaces the failure itself.
	isSameJob := r.Name == o.Result.Name && source.Base == o.Source.Base && !source.Activity
	return isSameJob && r.Status.Terminal() && o.Result.replaces(r)
}

// endsWith reports whether a result of the same or a later event makes the override obsolete.
func (o override) endsWith(source sourceID, r *jobRecord) bool {
	isLater := source.Ref == o.Source.Ref && r.Origin >= o.Result.Origin && !o.Source.Level.outranks(source.Level)
	return isLater && nameStandsFor(o.Result.Name, r.Name) && (o.Result.Status == Skipped || r.hasFailed())
}

// applyOverrides replaces the results that an override covers.
func (r *commitRecord) applyOverrides() {
	for _, o := range r.Overrides {
		for _, s := range r.Sources {
			for i, old := range s.Jobs {
				if old.Status.Terminal() && o.covers(&s.ID, old) {
					r.modify(s.ID).Jobs[i] = old.withResultOf(o.Result)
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
	for _, j := range jobs[1:] {
		if slices.Contains(tx.endedJobs, j.ID) {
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
	r.Overrides = slices.DeleteFunc(r.Overrides, func(o override) bool {
		ends := o.endsWith(source, result)
		if ends {
			changed = append(changed, r.buildsCoveredBy(o)...)
		}
		return ends
	})
	if result.Status != Passed && !isWaived {
		return changed
	}

	o := override{source, result}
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

// resendStatuses sends the statuses of a build again, including the failures that an unfinished one has already sent.
func (tx *txn) resendStatuses(id BuildID) {
	old, ok := tx.builds.Get(id.key())
	if !ok {
		return
	}

	reopen := strings.NewReplacer(string(statusFailure), string(statusOutweighed))
	b := *old
	b.JobStatuses = reopen.Replace(b.JobStatuses)
	b.WorkflowStatuses = reopen.Replace(b.WorkflowStatuses)
	if !b.Status.Terminal() {
		tx.putBuild(&b)
	}

	tx.notifyForge(&b)
	tx.notifyJobs(id)
}
