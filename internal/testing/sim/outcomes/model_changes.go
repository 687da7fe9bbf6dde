package outcomes

// This file decides which changes the path filters of a job see.

import "slices"

// pending holds what a job has not passed for.
type pending struct {
	job, step dirSet // step is seen only by the filter of its step
	rerun     bool   // its own filter must not skip it
}

func (p pending) with(other pending) pending {
	return pending{p.job | other.job, p.step | other.step, p.rerun || other.rerun}
}

func (j *job) matched() pending { return pending{job: j.changes, step: j.stepChanges} }

// pendingOf holds the pending changes of a job of an earlier build.
type pendingOf struct {
	of *job
	pending
}

// changesFor returns the directories that count as changed for a job. The arguments are those of decideOn.
func (m *model) changesFor(j, planner *job, jobs []*job) pending {
	switch {
	case j.event == doPullRequest:
		selected := slices.DeleteFunc(j.seenEarlier(planner), func(p pendingOf) bool { return p.of.excluded })
		own, _ := j.shareOf(selected, jobs)
		return own.with(pending{job: j.commit.diff(j.commit.mergeBase(m.git.heads[j.ref.main()]))})
	case j.event != doPush:
		return pending{job: allDirs}
	}

	last := m.branch(j.ref).plans[planner.planName()]
	changed, isNew := m.changesSince(last, j.push)

	var earlier []pendingOf
	runsUnknown := false
	switch {
	case last != nil && !j.old:
		earlier = m.branch(j.ref).pending(j.push, planner, m.branch(j.ref.main()), func(e *branchJob) bool { return e.known })
		runsUnknown = last.id < j.push.id
	case last == nil && isNew:
		earlier = m.branch(j.ref.main()).pending(j.push, planner, m.branch(j.ref.main()), func(e *branchJob) bool { return e.onPush })
		runsUnknown = true
		if repair := m.branch(j.ref.main()).repaired; repair != nil && !j.commit.contains(repair.commit) {
			changed |= j.commit.diff(repair.commit)
		}
	}

	j.ownChanges = changed
	earlier = append(earlier, j.seenEarlier(planner)...)
	j.lacksRecord = isNew && !slices.ContainsFunc(earlier, func(p pendingOf) bool { return p.of.declared == j.declared })

	own, isKnown := j.shareOf(earlier, jobs)
	if runsUnknown && !isKnown && (planner == nil || planner.kind != placeholder) {
		changed = allDirs
	}
	return own.with(pending{job: changed, rerun: m.isPostponed(j)})
}

// seenEarlier returns what the filters of a placeholder and of the retried build have matched.
func (b *build) seenEarlier(planner *job) (earlier []pendingOf) {
	if planner != nil && planner.kind == placeholder {
		earlier = append(earlier, pendingOf{planner, planner.matched()})
	}

	for b = b.retryOf; b != nil; b = b.retryOf {
		if retried, planned := b.plannedBy(planner); planned {
			for _, old := range retried {
				earlier = append(earlier, pendingOf{old, old.matched()})
			}
			break
		}
	}
	return earlier
}

// changesSince compares a push with its basesOf. isNew is true if it is compared with main instead.
func (m *model) changesSince(last, push *build) (changed dirSet, isNew bool) {
	bases, isNew := m.basesOf(last, push)
	for _, base := range bases {
		changed |= push.commit.diff(base)
	}
	return changed, isNew
}

// basesOf returns the commit of the last push that was planned, which may be nil, and those of the unfinished ones since.
func (m *model) basesOf(last, push *build) (bases []*commit, isNew bool) {
	base := push.before
	for p := push.previous; p != nil && (last == nil || p.id > last.id); p = p.previous {
		base = p.before
		if p.open() || last == nil && p.unplanned == "" {
			bases = append(bases, p.commit)
		}
	}

	if last != nil && last.id < push.id {
		base = last.commit
	}
	if isNew = base == nil && push.ref.name != mainRef; isNew {
		base = m.mergeBase(push, push.commit)
	}
	return append(bases, base), isNew
}

// shareOf returns what j, one of jobs, gets from earlier jobs: its own changes, those of its parallel copies, and those
// of a combination that no longer exists.
func (j *job) shareOf(earlier []pendingOf, jobs []*job) (own pending, isKnown bool) {
	for _, p := range earlier {
		switch {
		case p.of.declared != j.declared:
		case p.of.isSame(j), j.def.Parallel > 0:
			own, isKnown = own.with(p.pending), true
		case !slices.ContainsFunc(jobs, p.of.isSame):
			own = own.with(pending{job: p.job, step: p.step})
		}
	}
	return own, isKnown
}

// isSame reports whether two jobs are one combination of one job. Its "if" can make only one of them a placeholder.
func (j *job) isSame(other *job) bool {
	return j.declared == other.declared && j.suffix == other.suffix
}

// plannedBy returns the jobs that b's counterpart of planner has added.
func (b *build) plannedBy(planner *job) (jobs []*job, planned bool) {
	var parent *job
	if planner != nil {
		if parent = b.job(planner.name); parent == nil || parent.status != passed {
			return nil, false
		}
	}
	return slices.DeleteFunc(slices.Clone(b.jobs), func(j *job) bool { return j.parent != parent }), b.unplanned == ""
}

// complete reports whether the changes of j are no longer pending. Only its placeholder can add a skipped job again.
func (j *job) complete() bool {
	return j.status == passed && !j.neededBy((*job).incomplete) && !j.has(func(other *job) bool {
		return other.parent == j && j.kind == placeholder && other.status == skipped && other.changes != 0
	})
}

// neededBy reports whether a matching job cannot run in the next build unless j does.
func (j *job) neededBy(match func(*job) bool) bool {
	return slices.ContainsFunc(j.jobs, func(other *job) bool {
		readsFlag := other.def.If != nil && other.def.If.Flag && j.declared == other.qualify(other.def.Reads)
		return (other.parent == j || (other.after == "" || readsFlag) && other.requires(j)) && (match(other) || other.neededBy(match))
	})
}

func (j *job) incomplete() bool {
	isOptional := func(j *job) bool { return j.needsApproval() && j.cause != byNeeds && (!j.blocks() || j.heldPromotion) }
	keepsChanges := j.changes != 0 && !j.followsDeployment()
	return j.status != passed && j.status != skipped && (keepsChanges || !j.succeeded() && !j.isBehind(isOptional))
}

// isBehind reports whether j has not run for the lack of a rollback, or of the approval of a job that isGate selects.
func (j *job) isBehind(isGate func(*job) bool) bool {
	if j.cause == byRejection || j.isPlan() && j.needsApproval() && (j.status.open() || j.status == canceled) {
		return true
	}

	waited := !j.released && j.status != skipped && j.status != errored
	return waited && (isGate(j) || j.has(func(other *job) bool { return j.waitsFor(other) && other.isBehind(isGate) }))
}

func (j *job) isBehindApproval() bool {
	return j.isBehind(func(j *job) bool { return j.needsApproval() || j.wasHeld })
}

func (j *job) blocks() bool { return (j.def.Blocking || j.blocking) && j.kind != plansFile }
