package fsm

// This file keeps the last real result of each job for a commit, by ref and event. Most commits have one build, whose
// jobs are their results, so a record is stored only from the second build on. It then has the builds that have ended,
// and readers add the unfinished ones. Before a commit is built again, the leader recalls its archived builds.

import (
	"slices"
	"strings"
	"time"
)

const (
	// maxResultSources limits commitRecord.Sources. Above it, the least trusted and oldest source is dropped.
	maxResultSources = 100
	// maxArchivedCommits limits the records that a repository keeps for commits without a build in the state.
	maxArchivedCommits = 200
	// maxRecordedJobs limits the jobs of a source or a branch, whose names can differ in each build.
	maxRecordedJobs = 2 * MaxBuildJobs
)

// commitRecord holds the results of a commit.
type commitRecord struct {
	Repo    RepoID          `json:"repo"`
	Host    string          `json:"host,omitempty"`
	SHA     string          `json:"sha"`
	Updated BuildID         `json:"updated"` // State.nextBuild at the last change
	Sources []*resultSource `json:"sources,omitempty"`
	Gone    []string        `json:"gone,omitempty"` // deleted refs and closed pull requests

	Overrides []override `json:"overrides,omitempty"` // see result_override.go
}

// sourceID identifies the builds of a commit whose results replace each other.
type sourceID struct {
	Ref       string     `json:"ref"`
	GitLabRef string     `json:"gitlab_ref,omitempty"` // see statusRef
	Base      string     `json:"base,omitempty"`
	Event     Event      `json:"event"`
	Activity  bool       `json:"activity,omitempty"`
	Level     TrustLevel `json:"level"`
	SetsBadge bool       `json:"sets_badge,omitempty"`
}

// resultSource holds the results of one sourceID.
type resultSource struct {
	ID     sourceID     `json:"id"`
	Origin BuildID      `json:"origin"`         // the highest of its builds
	Jobs   []*jobRecord `json:"jobs,omitempty"` // ordered by name

	// These describe the last retry that has passed; see dropObsolete.
	RetriedOrigin BuildID   `json:"retried_origin,omitempty"`
	RetriedAt     time.Time `json:"retried_at,omitzero"`
	RetriedIndex  uint64    `json:"retried_index,omitempty"`
	RetryLacks    []string  `json:"retry_lacks,omitempty"` // its jobs that are held or canceled

	running *Build       // its newest build without a result so far
	isBusy  bool         // one of those builds is not merely awaiting approval
	open    []*jobRecord // the jobs that will get a new result
}

// recordKey returns the key of a commitRecord or a branchRecord. It does not change when the repository is renamed.
func recordKey(repo RepoID, host, name string) []byte {
	return append(seqKey(uint64(repo)), nameKey(host, name)...)
}

func (r *commitRecord) key() []byte { return recordKey(r.Repo, r.Host, r.SHA) }

func (tx *txn) repoID(name string) RepoID {
	if r, ok := tx.repos.Get(nameKey(name)); ok {
		return r.ID
	}
	return 0
}

func (tx *txn) sourceOf(b *Build) sourceID {
	c := &b.Commit
	return sourceID{
		Ref: c.Ref, GitLabRef: c.gitLabRef(), Base: c.Base, Event: c.Event, Activity: c.Activity != nil,
		Level: tx.policy().statusLevel(b), SetsBadge: b.isOfBranch() && c.Workflow == "",
	}
}

// buildsOfCommit returns the state's builds of c's repository and SHA, oldest first.
func (tx *txn) buildsOfCommit(c *Commit) (builds []*Build) {
	each(tx.commits.Root(), nameKey(c.SHA, ""), func(id BuildID) {
		b, _ := tx.builds.Get(id.key())
		if o := &b.Commit; o.Repo == c.Repo && (o.CloneURL == c.CloneURL || o.host() == c.host()) {
			builds = append(builds, b)
		}
	})
	return builds
}

// endedResults returns a modifiable record with the ended builds of c, and whether the state has one.
func (tx *txn) endedResults(c *Commit) (r *commitRecord, stored bool) {
	r = &commitRecord{Repo: tx.repoID(c.Repo), Host: c.host(), SHA: c.SHA}
	if old, ok := tx.commitRecords.Get(r.key()); ok {
		r.Sources, r.Gone = slices.Clone(old.Sources), slices.Clone(old.Gone)
		r.Overrides = slices.Clone(old.Overrides)
		return r, true
	}

	for _, b := range tx.buildsOfCommit(c) {
		if b.Status.Terminal() {
			tx.addResults(r, b)
		}
	}
	return r, false
}

// resultsOf returns the results of all builds of c.
func (tx *txn) resultsOf(c *Commit) *commitRecord {
	r := tx.ownResultsOf(c)
	r.applyOverrides()
	return r
}

// ownResultsOf is resultsOf without the effect of the overrides.
func (tx *txn) ownResultsOf(c *Commit) *commitRecord {
	r, _ := tx.endedResults(c)
	for _, b := range tx.buildsOfCommit(c) {
		if !b.Status.Terminal() {
			tx.addResults(r, b)
		}
	}
	return r
}

// addResults adds the jobs of a build to r.
func (tx *txn) addResults(r *commitRecord, b *Build) {
	if b.Unreported || b.StatusWithheld {
		return
	}

	origin, jobs := originOf(tx.builds.Get, b), collect(&tx.jobs, b.ID.key())
	s := r.modify(tx.sourceOf(b))
	s.Origin = max(s.Origin, origin)
	if tx.lacksResult(b) {
		s.running = b
		s.isBusy = s.isBusy || b.Verdict == ""
	}

	behind := tx.behindApproval(jobs)
	unapproved := slices.DeleteFunc(slices.Clone(jobs), func(j *Job) bool { return !behind(j) })
	passes := b.Result() == Passed || b.Result() == Skipped
	for _, j := range jobs {
		result := newJobRecord(b, origin, j.lastRealRun().withRunCancel())
		result.setGroups(j, jobs)

		isUnapproved := behind(j) && (j.unreleased() || b.CanceledBy != "")
		if result.weight() == 1 && (isUnapproved || passes) {
			result.Optional = !j.blocksCommit()
		}
		if result.Status == Queued && behind(j) {
			result.Status = Held
			result.interrupted = b.Interrupted
		}
		if !j.Status.Terminal() && !behind(j) {
			open := *result
			open.Status = Queued
			open.mayNotReport = slices.ContainsFunc(unapproved, j.sharesStatusWith)
			s.open = append(s.open, &open)
		}
		if j.isUncounted() {
			s.dropCancellation(tx.jobs.Get, j)
		}
		s.add(result)
	}

	if b.Result() == Passed && (b.RetryOf != 0 || b.Commit.Activity == nil) {
		s.dropObsolete(b, origin, tx.lastActivity(b), jobs)
	}
}

// lacksResult reports whether a build is queued or running. A required check must not pass in the middle of a job, so
// that includes a wait at a manual step, unless a job has failed.
func (tx *txn) lacksResult(b *Build) bool {
	return !b.Status.Terminal() && severity(b.Verdict) == 0 && (b.Verdict == "" || hasPlacedJob(tx.jobs.Get, b))
}

// modify returns a source that the caller may change, and adds it if necessary.
func (r *commitRecord) modify(id sourceID) *resultSource {
	s := &resultSource{ID: id}
	i := slices.IndexFunc(r.Sources, func(s *resultSource) bool { return s.ID == id })
	if i < 0 {
		r.Sources = append(r.Sources, s)
		return s
	}

	*s = *r.Sources[i]
	s.Jobs = slices.Clone(s.Jobs)
	r.Sources[i] = s
	return s
}

func (s *resultSource) add(r *jobRecord) {
	i, found := slices.BinarySearchFunc(s.Jobs, r.Name, func(r *jobRecord, name string) int {
		return strings.Compare(r.Name, name)
	})

	retried := instant{s.RetriedIndex, s.RetriedAt}
	wasRetried := r.isRetriedBy(s.RetriedOrigin, retried) && r.end().compare(retried) < 0
	isInherited := r.EndedAt.IsZero() // s has the original, unless the retry has dropped it
	isUndecided := slices.ContainsFunc(s.RetryLacks, func(name string) bool { return nameStandsFor(name, r.Name) })

	switch {
	case wasRetried && (isInherited || !isUndecided && (!found || !isRealResult(s.Jobs[i].Status))):
	case !found:
		s.Jobs = slices.Insert(s.Jobs, i, r)
	case r.replaces(s.Jobs[i]):
		s.Jobs[i] = r
	}
}

// isRetriedBy reports whether the job did not pass, in the given build or a retry of it, at or before an instant.
func (r *jobRecord) isRetriedBy(origin BuildID, at instant) bool {
	return severity(r.Status) > 0 && r.Origin == origin && r.end().compare(at) <= 0
}

// dropObsolete deletes the cancellations that the passed build b has no job for, and the failures that it retries and has
// no job for. Such a job cannot run again: it runs only after a failure, or a setting or an output has removed it.
func (s *resultSource) dropObsolete(b *Build, origin BuildID, at instant, jobs []*Job) {
	if b.RetryOf != 0 {
		s.RetriedOrigin = origin
		s.RetriedAt = at.at
		s.RetriedIndex = at.index
		s.RetryLacks = nil
		for _, j := range jobs {
			if j.unreleased() || j.Status == Canceled || j.Cause == CauseNeeds {
				s.RetryLacks = append(s.RetryLacks, j.recordName())
			}
		}
	}

	s.Jobs = slices.DeleteFunc(s.Jobs, func(r *jobRecord) bool {
		isEarlier := r.Status == Canceled && r.Job.Build < b.ID || b.RetryOf != 0 && r.isRetriedBy(origin, at)
		return isEarlier && hasNoJobFor(r, jobs)
	})
}

// hasNoJobFor reports whether a build with these jobs has decided not to run the job of r.
func hasNoJobFor(r *jobRecord, jobs []*Job) bool {
	if j := jobNamed(jobs, r.Name); j != nil {
		if j.wasNotRunHere() && r.Status == Failed { // the commit still has the job
			return false
		}
		return j.TakenFrom == nil && (j.Status == Skipped && j.Cause != CauseNeeds || j.Status == Passed && j.SkipsAllSteps())
	}

	return !slices.ContainsFunc(jobs, func(j *Job) bool { return (j.unreleased() || j.Status == Canceled) && j.mayAdd(r.Name) })
}

// jobNamed returns the job with a recordName, or nil.
func jobNamed(jobs []*Job, name string) *Job {
	if i := slices.IndexFunc(jobs, func(j *Job) bool { return j.recordName() == name }); i >= 0 {
		return jobs[i]
	}
	return nil
}

// mayAdd reports whether j is a placeholder or a generator from which a job with this recordName can come.
func (j *Job) mayAdd(name string) bool {
	spec := j.declared().Spec
	return spec != nil && (spec.Deferred != nil || spec.Generate != nil) && j.standsFor(name)
}

// standsFor reports whether a recordName is that of j, or of a job of its matrix, call or generated file.
func (j *Job) standsFor(name string) bool { return nameStandsFor(j.declared().Spec.Name, name) }

// nameStandsFor is standsFor for the job with the name own.
func nameStandsFor(own, name string) bool {
	own = strings.TrimPrefix(own, followUpName(""))
	rest, ok := strings.CutPrefix(strings.TrimPrefix(name, followUpName("")), own)
	return ok && (rest == "" || rest[0] == '/' || rest[0] == ' ')
}
