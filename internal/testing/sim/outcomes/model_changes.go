package outcomes

// This file decides which changes the path filters of a job see.

import "slices"

// changesFor returns the directories that count as changed for a job. The arguments are those of evaluate.
func (m *model) changesFor(j, planner *job, jobs []*job) (changed dirSet) {
	switch {
	case j.event == doPullRequest:
		return j.commit.diff(j.commit.mergeBase(m.git.heads[j.ref.main()]))
	case j.event != doPush:
		return allDirs
	}
	for b := j.retryOf; b != nil; b = b.retryOf { // a retry sees what the original build saw
		if earlier, planned := b.plannedBy(planner); planned {
			changed = changesOf(j, jobs, earlier)
			break
		}
	}
	if planner != nil && planner.kind == placeholder && planner.suffix != "" {
		changed |= planner.changes // they include those that it shares with other copies
	}
	push := j.push
	for ; push.previous != nil; push = push.previous {
		pending, planned := push.previous.pending(planner)
		if planned || push.previous.open() || slices.ContainsFunc(push.previous.jobs, func(j *job) bool { return j.released }) {
			changed |= j.commit.diff(push.previous.commit)
		}
		if planned {
			return changed | changesOf(j, jobs, pending)
		}
	}
	return changed | j.commit.diff(push.before)
}

// changesOf returns the changes that j, one of jobs, gets from the jobs of an earlier build: its own, those of its
// parallel copies, and those of a combination that no longer exists.
func changesOf(j *job, jobs, earlier []*job) (changed dirSet) {
	for _, other := range earlier {
		if other.isSame(j) || other.declared == j.declared && (j.def.Parallel > 0 || !slices.ContainsFunc(jobs, other.isSame)) {
			changed |= other.changes
		}
	}
	return changed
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

// pending returns the jobs of a push that are incomplete in its build and in all retries.
func (b *build) pending(planner *job) (pending []*job, planned bool) {
	for _, run := range slices.Concat([]*build{b}, b.retries) {
		jobs, ok := run.plannedBy(planner)
		ok = ok && !passesOnChanges(jobs)
		open := slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return j.changes == 0 || j.complete() })
		if ok && !planned {
			pending, planned = open, true
		} else if ok {
			pending = slices.DeleteFunc(pending, func(j *job) bool {
				return !slices.ContainsFunc(open, func(other *job) bool {
					return other.isSame(j) || other.declared == j.declared && !slices.ContainsFunc(jobs, j.isSame)
				})
			})
		}
	}
	return pending, planned
}

// passesOnChanges reports whether no filter of the jobs matched, and one of them was or may still be canceled.
func passesOnChanges(jobs []*job) bool {
	return !slices.ContainsFunc(jobs, func(j *job) bool { return j.changes != 0 }) && slices.ContainsFunc(jobs, func(j *job) bool {
		replaceable := j.groupName() != "" && j.group.Cancel && j.status.open()
		return (j.stop != 0 || replaceable) && (j.incomplete() || j.neededAgain())
	})
}

// complete reports whether the changes of j are no longer pending. Only its placeholder can add a skipped job again.
func (j *job) complete() bool {
	return j.status == passed && !j.neededAgain() && !j.has(func(other *job) bool {
		return other.parent == j && j.kind == placeholder && other.status == skipped && other.changes != 0
	})
}

// neededAgain reports whether an incomplete job cannot run in the next build unless j does.
func (j *job) neededAgain() bool {
	return slices.ContainsFunc(j.jobs, func(other *job) bool {
		return (other.parent == j || other.after == "" && other.requires(j)) && (other.incomplete() || other.neededAgain())
	})
}

func (j *job) incomplete() bool {
	return j.status != passed && j.status != skipped && (j.changes != 0 || !j.succeeded() && !j.unapproved())
}

// unapproved reports whether j has not run for the lack of its own approval, or that of a dependency.
func (j *job) unapproved() bool {
	own := j.needsApproval() && j.status != skipped && j.cause != byNeeds
	return !j.released && (own || slices.ContainsFunc(j.needs, func(n need) bool { return n.unapproved() }))
}
