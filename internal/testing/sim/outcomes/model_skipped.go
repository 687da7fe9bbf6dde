package outcomes

// This file keeps the failure of a job that a later push leaves out.

import (
	"regexp"
	"slices"
	"strings"
)

// leavesOut reports whether the push b has not run the job of a failure, and a later push can.
func (s *branchState) leavesOut(b *build, name string, r *rerun) bool {
	if r.status == "" || len(s.plans) == 0 || name == firstPlan {
		return false
	}

	isForPushes := r.job.event == doPush || s.jobs[name] != nil && s.jobs[name].added != 0
	switch j := b.closestJob(name); {
	case j == nil:
	case j.isDisabled():
		return false
	case j.def.Dynamic && j.kind == placeholder && j.name != name && j.status == passed:
		return isForPushes
	case j.status == skipped:
		return true
	case j.name == name:
		return j.unreleased() && j.isOrNeeds((*job).isUndecided)
	case j.status != passed:
		return true
	case j.kind == plansFile:
		return isForPushes
	}
	return s.skipsRenamed(b, r)
}

// onlySkips reports whether only a condition has kept the push b from running the job of a failure.
func (s *branchState) onlySkips(b *build, name string, r *rerun) bool {
	if b.planLacks(r) || !s.leavesOut(b, name, r) {
		return false
	}

	isStopped := func(j *job) bool { return j.hasFailed() || j.status == canceled }
	isOpen := func(j *job) bool { return j.status != passed && j.status != skipped || j.isOrNeeds(isStopped) }
	if j := b.closestJob(name); j != nil {
		return !isOpen(j)
	}

	return !b.has(func(j *job) bool { return s.isAddedSince(j, r) && isOpen(j) })
}

// addedIn returns the first push that is known to have j.
func (s *branchState) addedIn(j *job) int {
	if e := s.jobs[j.firstPlanned().name]; e != nil {
		return e.added
	}
	return j.origin().id
}

// isAddedSince reports whether the files have gained j since a failure.
func (s *branchState) isAddedSince(j *job, r *rerun) bool {
	return s.addedIn(j) > r.at.origin().id && !r.at.has(func(old *job) bool { return j.firstPlanned().standsFor(old.name) })
}

// firstPlanned returns the job of the first plan that is j or has led to it.
func (j *job) firstPlanned() *job {
	for j.parent != nil {
		j = j.parent
	}
	return j
}

// isUndecided reports whether j is a placeholder that has not been reached.
func (j *job) isUndecided() bool {
	return j.kind == placeholder && (j.status == blocked || j.status == canceled && !j.released)
}

// standsFor reports whether a name is that of j, or of a job of its matrix or generated file.
func (j *job) standsFor(name string) bool {
	rest, ok := strings.CutPrefix(strings.TrimPrefix(name, "plan "), j.ownName())
	return ok && (rest == "" || rest[0] == '/' || rest[0] == ' ')
}

// ownName returns the name of the job that j is or stands for.
func (j *job) ownName() string { return strings.TrimSuffix(strings.TrimPrefix(j.name, "plan "), "/") }

var shard = regexp.MustCompile(`(, | \()\d+/\d+\)$|\)$`)

// closestJob returns the job with a name, or else another copy of it, or the innermost job that stands for it.
func (b *build) closestJob(name string) (closest *job) {
	if j := b.job(name); j != nil {
		return j
	}

	for _, j := range b.jobs {
		isCopy := shard.ReplaceAllString(j.ownName(), "") == shard.ReplaceAllString(strings.TrimPrefix(name, "plan "), "")
		if (isCopy || j.standsFor(name)) && (closest == nil || len(j.ownName()) >= len(closest.ownName())) {
			closest = j
		}
	}
	return closest
}

// isDisabled reports whether no push to the branch runs j while its dependencies pass.
func (j *job) isDisabled() bool {
	if j.conditionsDisable() || j.parent != nil && j.parent.isDisabled() {
		return true
	}

	isReplaced := func(n need) bool { return n.isPlan() && n.status == passed }
	return !j.excluded && slices.ContainsFunc(j.needs, func(n need) bool {
		readsFlag := j.def.If != nil && j.def.If.Flag && n.declared == j.qualify(j.def.Reads)
		mayRun := func(other need) bool {
			return other.declared == n.declared && !isReplaced(other) && !other.isDisabled()
		}
		return (j.after == "" && !n.optional || readsFlag) && !isReplaced(n) && !slices.ContainsFunc(j.needs, mayRun)
	})
}

// conditionsDisable reports whether the "when" or the "if" of j is false for all pushes, unless a dependency does not pass.
func (j *job) conditionsDisable() bool {
	if j.kind == plansFile {
		return false
	}

	allows := func(c condition) bool { return j.matchesRef(c) && j.matchesActivity(c) && (!c.Input || j.input) }
	allowsSuccess := func(c condition) bool { return allows(c) && c.Status != onFailure }

	when, inRepository := j.def.When, j.declared == j.pipeline.prefix()+j.def.Name
	if when == nil && inRepository {
		when = j.pipeline.When
	}
	hasGate := j.pipeline.Name != "" && inRepository && j.pipeline.When != nil
	if when != nil && !slices.ContainsFunc(when, allowsSuccess) || hasGate && !slices.ContainsFunc(j.pipeline.When, allows) {
		return true
	}

	c := j.def.If
	if c == nil {
		return false
	}
	isHandler := c.Result || c.Status != "" && !slices.Contains(statusExpressions[c.Status], "")
	return isHandler || !c.holdsFor(j.build) || c.Second && j.isFirstCombination() && !j.def.Dynamic
}

// skipsRenamed reports whether b has skipped a job that was added since a failure.
func (s *branchState) skipsRenamed(b *build, r *rerun) bool {
	if !r.ofPush || r.refused {
		return false
	}

	return slices.ContainsFunc(b.jobs, func(j *job) bool {
		e := s.jobs[j.name]
		hasRun := e != nil && r.at.precedes(e.ran) && j.kind == runsSteps
		isLeftOut := j.status == skipped || j.status == canceled && !j.unreleased()
		isOpen := isLeftOut && !hasRun || j.status != passed && j.kind != runsSteps
		return isOpen && s.isAddedSince(j, r) && !j.isDisabled()
	})
}

// hasPassedSince reports whether a later push than that of j has passed the job.
func (m *model) hasPassedSince(j *job) bool {
	return slices.ContainsFunc(m.pushes[j.ref], func(push *build) bool {
		later := push.job(j.name)
		return push.id > j.origin().id && later != nil && later.status == passed && later.hasResult()
	})
}
