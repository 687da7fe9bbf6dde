package fsm

// This file combines results. A status or a badge selects some sources and jobs of a commit. On each ref, the last real
// result of a job counts. Among the most trusted refs that have a result, the worst counts.

import (
	"cmp"
	"maps"
	"slices"
)

// decidingResults holds the results that decide a status.
type decidingResults struct {
	rank    int          // of the least trusted source that counts
	topRank int          // of the most trusted source that has a selected job
	top     *jobRecord   // that job
	jobs    []*jobRecord // ordered by name, from the refs on which no selected job is open
	open    []*jobRecord
	running *Build
}

func (l TrustLevel) rank() int {
	return 1 + slices.Index([]TrustLevel{TrustFork, TrustRepository, TrustProtected}, l)
}

// rankOf returns how much a source counts. It is 0 if its ref is gone, or its pull request has got another base.
func (tx *txn) rankOf(r *commitRecord, repo string, id sourceID) int {
	var newest *resultSource
	for _, s := range r.Sources {
		isSamePull := id.Event == EventPullRequest && s.ID.Event == EventPullRequest && s.ID.Ref == id.Ref
		isOwn := isSamePull && !s.ID.Activity && !id.Level.outranks(s.ID.Level)
		if isOwn && (newest == nil || s.Origin > newest.Origin) {
			newest = s
		}
	}

	switch {
	case slices.Contains(r.Gone, id.Ref), newest != nil && newest.ID.Base != id.Base:
		return 0
	case id.Level == TrustProtected && !matchRef(tx.policy().protectedRefs(repo), id.Ref):
		return TrustRepository.rank()
	}
	return id.Level.rank()
}

// refVerdict holds the selected results of one ref and rank.
type refVerdict struct {
	ref     string
	rank    int
	decides bool // less trusted refs do not count
	last    map[string]*jobRecord
	open    []*jobRecord
	running *Build
}

// jobSelector reports whether a status describes a job. If it is nil, the status describes whole builds.
type jobSelector func(*sourceID, *jobRecord) bool

func (v *refVerdict) add(s *resultSource, selects jobSelector) {
	decided := v.decides
	hasVerdict := s.running != nil || slices.ContainsFunc(s.Jobs, func(j *jobRecord) bool {
		return j.isVerdict() || j.effect() == effectHeld
	})

	for _, j := range s.Jobs {
		if selects != nil && !selects(&s.ID, j) {
			continue
		}

		if old := v.last[j.Name]; old == nil || j.replaces(old) {
			v.last[j.Name] = j
		}
		v.decides = v.decides || j.setsStatus(hasVerdict)
	}

	if selects == nil {
		v.decides = hasVerdict || decided || slices.ContainsFunc(s.Jobs, (*jobRecord).isHeldByRestore)
		v.running = cmp.Or(s.running, v.running)
		return
	}
	for _, j := range s.open {
		if selects(&s.ID, j) {
			v.open = append(v.open, j)
		}
	}
}

// setsStatus reports whether the job decides its own status for less trusted refs. hasVerdict is true if one of the jobs
// of its source has or will have a result. Events share the status of a workflow's job, so its skip hides no result.
func (r *jobRecord) setsStatus(hasVerdict bool) bool {
	if r.Status == Held {
		return r.isHeldByRestore()
	}
	return hasVerdict && (r.File == "" || r.effect() != effectNone)
}

// isHeldByRestore reports whether the job is held in an interrupted build, which has sent a pending status for it.
func (r *jobRecord) isHeldByRestore() bool { return r.Status == Held && r.interrupted }

func (v *refVerdict) isPending() bool { return v.running != nil || len(v.open) > 0 }

// decide returns the verdict of the selected sources and jobs of a commit of repo.
func (tx *txn) decide(r *commitRecord, repo string, sources func(*sourceID) bool, jobs jobSelector) (v decidingResults) {
	var refs []*refVerdict
	hasOpenPull := false // even its skip replaces the result for an earlier base, or of a closed pull request
	for _, s := range r.Sources {
		if !sources(&s.ID) {
			continue
		}

		rank := tx.rankOf(r, repo, s.ID)
		i := slices.IndexFunc(refs, func(v *refVerdict) bool { return v.ref == s.ID.Ref && v.rank == rank })
		if i < 0 {
			i = len(refs)
			refs = append(refs, &refVerdict{ref: s.ID.Ref, rank: rank, last: make(map[string]*jobRecord)})
		}

		refs[i].add(s, jobs)
		if jobs != nil && len(refs[i].last) > 0 && rank > v.topRank {
			v.topRank, v.top = rank, sortedRecords(refs[i].last)[0]
		}
		if jobs != nil && len(refs[i].last) > 0 && rank > 0 && s.ID.Event == EventPullRequest && !s.ID.Activity {
			hasOpenPull = true
		}
		if refs[i].decides || refs[i].isPending() {
			v.rank = max(v.rank, rank)
		}
	}

	worst := make(map[string]*jobRecord)
	for _, ref := range refs {
		switch {
		case ref.rank < v.rank, hasOpenPull && ref.rank == 0 && isPreviewRef(ref.ref):
		case ref.isPending():
			v.running = cmp.Or(ref.running, v.running)
			v.open = append(v.open, ref.open...)
		default:
			for name, j := range ref.last {
				if old := worst[name]; old == nil || j.outweighs(old) {
					worst[name] = j
				}
			}
		}
	}

	v.jobs = sortedRecords(worst)
	return v
}

func sortedRecords(byName map[string]*jobRecord) []*jobRecord {
	return slices.SortedFunc(maps.Values(byName), func(a, b *jobRecord) int { return cmp.Compare(a.Name, b.Name) })
}

// outweighs reports whether r counts instead of the same job's result on another ref.
func (r *jobRecord) outweighs(other *jobRecord) bool {
	return cmp.Or(r.weight()-other.weight(), r.compareEffect(other)) > 0
}

// The effects of a job on a status, from the least to the most severe. An optional job shows only if nothing has run.
const (
	effectNone = iota
	effectOptionalCanceled
	effectOptionalHeld
	effectPassed
	effectHeld
	effectCanceled
	effectFailed
	effectErrored
)

func (r *jobRecord) effect() int {
	switch {
	case r.hasFailed() && r.Status == Errored:
		return effectErrored
	case r.hasFailed():
		return effectFailed
	case r.isVerdict():
		return effectPassed
	case r.weight() != 1:
		return effectNone
	case r.Optional && r.Status == Canceled:
		return effectOptionalCanceled
	case r.Optional:
		return effectOptionalHeld
	case r.Status == Canceled:
		return effectCanceled
	}
	return effectHeld
}

func (r *jobRecord) compareEffect(other *jobRecord) int {
	return cmp.Or(r.effect()-other.effect(), r.end().compare(other.end()), cmp.Compare(r.Job.Build, other.Job.Build))
}

// overall returns the status of a verdict, and the job that it comes from. The status is Held while it depends on an
// approval. The job is nil if the status is Running or Skipped.
func (v decidingResults) overall() (Status, *jobRecord) {
	worst := &jobRecord{Status: Skipped}
	if len(v.jobs) > 0 {
		worst = slices.MaxFunc(v.jobs, (*jobRecord).compareEffect)
	}

	switch effect := worst.effect(); {
	case effect < effectFailed && (v.running != nil || len(v.open) > 0):
		return Running, nil
	case effect == effectNone:
		return Skipped, nil
	case effect == effectPassed:
		return Passed, worst
	case !worst.Status.Terminal():
		return Held, worst
	}
	return worst.Status, worst
}

// BranchResult returns the status of a branch, and the build that it comes from. b is the newest build of the branch
// that has a result, and own is that result. The branch is red while a job's last real result is a failure.
func (s *State) BranchResult(b *Build, own Status) (Status, BuildID) {
	if !b.isOfBranch() || b.Status == Passed && !s.hasOtherResults(b) {
		return own, b.ID
	}

	tx := begin(s, s.index)
	if b.Commit.Workflow != "" {
		return tx.resultOfWorkflows(b, own)
	}

	ref := refVerdict{last: make(map[string]*jobRecord)}
	isRunning := false
	for _, source := range tx.resultsOf(&b.Commit).Sources {
		if source.ID.Ref == b.Commit.Ref && source.ID.SetsBadge {
			isRunning = isRunning || source.isBusy
			ref.add(source, func(id *sourceID, j *jobRecord) bool {
				mustRun := id.Event == EventPush || j.Job.Build == b.ID
				return isRealResult(j.Status) || j.Status == Canceled && !j.Optional && mustRun
			})
		}
	}

	v := decidingResults{jobs: append(sortedRecords(ref.last), tx.branchOf(&b.Commit).failures()...)}
	status, job := v.overall()
	if job == nil || status == own || !job.hasFailed() && (isRunning || b.Unreported) {
		return own, b.ID
	}
	return status, job.Job.Build
}

// RunResult is BranchResult for one workflow, whose run in b is given. It combines the last real result of each of its
// jobs. While that run has no result, only a failure counts.
func (s *State) RunResult(b *Build, run WorkflowRun) (Status, BuildID) {
	tx := begin(s, s.index)
	hasEnded := func(_ *sourceID, j *jobRecord) bool { return j.File == run.File && isRealResult(j.Status) }

	ref := refVerdict{last: make(map[string]*jobRecord)}
	for _, source := range tx.resultsOf(&b.Commit).Sources {
		if source.ID.Ref == b.Commit.Ref && source.ID.Level != TrustFork {
			ref.add(source, hasEnded)
		}
	}

	v := decidingResults{jobs: sortedRecords(ref.last)}
	for _, j := range tx.branchOf(&b.Commit).failures() {
		if j.File == run.File {
			v.jobs = append(v.jobs, j)
		}
	}

	status, job := v.overall()
	isRecorded := isRealResult(run.Result) && !b.Unreported && !b.StatusWithheld
	if job == nil || status == run.Result || !job.hasFailed() && !isRecorded {
		return run.Result, b.ID
	}
	return status, job.Job.Build
}

// hasOtherResults reports whether the commit of b may have another build, or its branch a failed job. Usually neither is
// so, and a list of all repositories then need not read their jobs.
func (s *State) hasOtherResults(b *Build) bool {
	c := &b.Commit
	host := c.host()
	repo, ok := s.Repo(c.Repo)
	if !ok {
		return true
	}

	_, found := s.commitRecords.Get(recordKey(repo.ID, host, c.SHA))
	each(s.commits.Root(), nameKey(c.SHA, ""), func(id BuildID) { found = found || id != b.ID })

	if branch, ok := s.branchRecords.Get(recordKey(repo.ID, host, c.Ref)); ok {
		for _, j := range branch.Jobs {
			found = found || j.Rerun != nil
		}
	}
	return found
}

// resultOfWorkflows is BranchResult for a branch on which only dispatched and scheduled workflows have run.
func (tx *txn) resultOfWorkflows(b *Build, own Status) (Status, BuildID) {
	isOfBranch := func(id *sourceID) bool { return id.Ref == b.Commit.Ref && !id.Activity }
	hasEnded := func(_ *sourceID, j *jobRecord) bool { return isRealResult(j.Status) }

	status, job := tx.decide(tx.resultsOf(&b.Commit), b.Commit.Repo, isOfBranch, hasEnded).overall()
	if severity(status) <= severity(own) {
		return own, b.ID
	}
	return status, job.Job.Build
}
