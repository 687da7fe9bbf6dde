package outcomes

// This file has the rules of concurrency groups.

import (
	"cmp"
	"slices"
)

// groupName returns the name of the group for which j counts, or "". A plan job counts only for a top-level group.
func (j *job) groupName() string {
	switch {
	case j.group == nil || j.isPlan() && !j.topGroup:
		return ""
	case j.group.PerRef:
		return j.group.name() + j.ref.repo + j.ref.name
	}
	return j.group.name()
}

// holders returns the running jobs and the builds that have a slot in a group.
func (m *model) holders(group string) (jobs []*job, builds []*build) {
	for _, j := range m.openJobs() {
		switch {
		case j.groupName() != group:
		case !j.topGroup && j.status == running:
			jobs = append(jobs, j)
		case j.topGroup && slices.Contains(j.slots, group) && !slices.Contains(builds, j.build):
			builds = append(builds, j.build)
		}
	}
	return jobs, builds
}

func (m *model) hasSlot(j *job) bool {
	if m.waitsForRival(j) {
		return false
	}
	if j.groupName() == "" {
		return true
	}
	jobs, builds := m.holders(j.groupName())
	return len(jobs)+len(builds) < j.group.limit() || j.topGroup && slices.Contains(builds, j.build)
}

// deadlocks reports whether the trigger that waits for j's build holds a slot in j's group.
func (m *model) deadlocks(j *job) bool {
	if j.groupName() == "" || j.upstream == nil || j.upstream.downstream != j.build || j.upstream.status != running {
		return false
	}
	jobs, builds := m.holders(j.groupName())
	return slices.Contains(jobs, j.upstream) || slices.Contains(builds, j.upstream.build)
}

// replaceOlder applies cancel_in_progress.
func (m *model) replaceOlder() {
	open := m.openJobs()
	for _, newer := range open {
		for _, j := range open {
			first := j.stop == 0
			if j.status.open() && newer.replaces(j) && (first || !slices.Contains(newer.replaced, j)) {
				newer.replaced = append(newer.replaced, j)
				if m.replace(j); first { // its dependents may compete now
					m.replaceOlder()
				}
			}
		}
	}
}

// replaceLate cancels the jobs of a push that a job of a newer push would have canceled if it were still running.
func (m *model) replaceLate(b *build) {
	for _, j := range b.jobs {
		ran := func(n *job) bool {
			cancels := j.groupName() != "" && n.groupName() == j.groupName() && n.group.Cancel && !n.sparesRollbackOf(j)
			return n.began && !n.status.open() && !n.def.Trigger && cancels
		}
		if b.push == b && j.status.open() && slices.ContainsFunc(m.pushes[b.ref], func(p *build) bool { return p.id > b.id && p.has(ran) }) {
			m.replace(j)
		}
	}
}

// replace cancels a job or, in a top-level group, its pipeline.
func (m *model) replace(j *job) {
	if j.topGroup && j.pipeline.Name == "" {
		m.cancelBuild(j.build)
	}
	for _, other := range j.jobs {
		if other == j || j.topGroup && other.pipeline == j.pipeline {
			m.stop(other, byNewer)
		}
	}
}

// replaces reports whether j cancels a job of an older build.
func (j *job) replaces(older *job) bool {
	if j.groupName() == "" || !j.group.Cancel || j.groupName() != older.groupName() || j.id <= older.id {
		return false
	}
	waits := !j.approved && (j.needsApproval() || j.needsConfirmation() && !j.survivor || j.publishesInherited())
	competes := j.status.open() && j.stop == 0 && !waits && j.kind != plansFile && (j.topGroup || j.status != blocked)
	sameSource := j.ref.repo == older.ref.repo && j.event == older.event && (j.event != doPullRequest || j.ref == older.ref)
	yields := j.activity != nil && older.activity == nil || j.source.precedes(older.source) || j.sparesRollbackOf(older)
	return competes && sameSource && !yields && j.retryOf == nil && !j.canceled && j.trustedToStop(older)
}

// sparesRollbackOf reports whether replacing an older job would cancel a rollback, and b is not a later one.
func (b *build) sparesRollbackOf(older *job) bool {
	source := cmp.Or(b.source, &sourceCommit{})
	began, isRollback := cmp.Or(source.began, b.createdAt), b.rollback+source.rollback != 0

	return older.has(func(o *job) bool {
		return (o == older || older.topGroup) && o.rollbackAt() != 0 && (began < o.rollbackAt() || !isRollback)
	})
}

// precedes reports whether s is an earlier event of the same branch as other, or an earlier tag, and no later rollback.
func (s *sourceCommit) precedes(other *sourceCommit) bool {
	if s == nil || other == nil || s.rollback > cmp.Or(other.began, other.first.createdAt) {
		return false
	}

	a, b := s.build.ref, other.build.ref
	areTags := a.repo == b.repo && a.isTag() && b.isTag()
	return (a == b || areTags) && s.first.id < other.first.id
}

// trustedToStop reports whether j has the trust level of an older job, and the approval of each job that it would stop.
func (j *job) trustedToStop(older *job) bool {
	spared := func(o *job) bool {
		return (o == older || older.topGroup) && o.approved && o.def.Environment == production &&
			j.ref != o.ref && j.def.Environment != production
	}
	return (j.protected() || !older.protected()) && !older.has(spared)
}

func (b *build) protected() bool { return b.ref.name == mainRef && !b.offRef && !b.lowered() }

func (b *build) lowered() bool { return b.activity != nil && b.activity.lowered }
