package outcomes

// This file has the rules of retries, and those for the results of jobs with "reuse".

import (
	"fmt"
	"slices"
	"strings"
)

// retry retries a build, its failed jobs or the job j, and reports whether that is possible.
func (m *model) retry(b *build, j *job, e *event) bool {
	if e.Do == doRetry && j == nil || e.Do == doRetryFailed && b.unplanned != "" {
		again := m.addRetry(b, e)
		if b.event == manual { // its plan job asks the remote
			again.old = b.commit != m.git.heads[b.ref]
		}
		again.needed = nil
		if b.event == workflowRun && b.unplanned == canceled && m.repeatsNewerBuild(again) {
			again.unplanned = canceled
		}
		m.plan(again)
		return true
	}
	roots := []*job{j}
	if j == nil {
		roots = b.failedJobs()
	}
	if len(roots) == 0 || b.open() && b.canceled || j != nil && !m.canRetry(j, e) {
		return false
	}
	again := func(j *job) bool { return j.runsAgain(roots) }
	if b.open() {
		return m.reopen(b, again, e)
	}
	m.rerun(b, func(other *job) bool { return again(other) || j == nil && other.status == skipped }, e)
	return true
}

// failedJobs returns the jobs that keep b from passing. A generator counts if its file was invalid.
func (b *build) failedJobs() (jobs []*job) {
	for _, j := range b.jobs {
		if !j.status.open() && j.status != skipped && !j.succeeded() {
			jobs = append(jobs, j)
		}
		if j.kind == plansFile && j.hasFailed() {
			jobs = append(jobs, j.parent)
		}
	}
	return jobs
}

func (m *model) canRetry(j *job, e *event) bool {
	if ready := j.readiness(); j.status.open() || j.status == skipped || ready == skipped || ready == canceled {
		return false
	}
	// A job that is retried in its build keeps the rollbacks of that build and of its generator.
	b, next := *j.build, *j
	next.build, next.kind, next.rollbackOver = &b, runsSteps, 0
	if !b.open() {
		b.rollback, next.parent = 0, nil
	}
	return e.Rollback || j.kind == plansFile || !m.needsRollback(&next)
}

// runsAgain reports whether j is one of the retried jobs, was canceled by the failure of one, or depends on such a job.
func (j *job) runsAgain(retried []*job) bool {
	selected := func(j *job) bool {
		stopped := j.cause == bySibling || j.stop == bySibling && j.status.open()
		return slices.ContainsFunc(retried, func(r *job) bool { return r == j || stopped && r.failsFast(j) })
	}
	return selected(j) || j.dependsOn(selected)
}

// addRetry adds a build with the commit and the event of old.
func (m *model) addRetry(old *build, e *event) *build {
	b := &build{
		id: len(m.builds) + 1, ref: old.ref, commit: old.commit, event: old.event, when: old.when, input: old.input,
		only: old.only, push: old.push, retryOf: old, headAt: old.headAt, offRef: old.offRef,
		old: old.commit != m.heads[old.ref], rollback: m.rollback(e), interrupted: old.interrupted,
		activity: old.activity, needed: old.needed, createdAt: m.clock, plannedAt: old.plannedAt, activeAt: m.clock, changed: true,
	}
	if s := old.source; s != nil {
		b.source = &sourceCommit{build: s.build, first: b, trigger: s.trigger, headAt: s.headAt, inherited: s.inherited}
	}
	m.builds = append(m.builds, b)
	return b
}

// rerun adds a build that takes the results of old, except for the jobs that run again. Those add their jobs again.
func (m *model) rerun(old *build, again func(*job) bool, e *event) {
	b, copies := m.addRetry(old, e), make(map[*job]*job)
	b.partial = true
	b.activeAt = 0 // until a job runs, it is as old as the results that it takes

	var all, open []*job
	for _, j := range old.jobs {
		if j.parent == nil || copies[j.parent] != nil && !again(j.parent) {
			copies[j] = &job{build: b, definition: j.definition, parent: copies[j.parent], needs: j.needs}
			all = append(all, copies[j])
		}
	}
	for _, j := range old.jobs {
		c := copies[j]
		if c == nil {
			continue
		}
		c.needs = nil
		for _, n := range j.needs {
			if copies[n.job] != nil {
				c.needs = append(c.needs, need{copies[n.job], n.optional})
			}
		}
		if again(j) {
			open = append(open, c)
			c.inheritFailure(j)
		} else {
			c.run, c.taken, c.downstream, b.jobs = j.run, true, nil, append(b.jobs, c)
			c.before, c.lastResult = j.before, j.lastResult
			if j.status != skipped {
				b.activeAt = max(b.activeAt, j.endedAt)
			}
		}
	}
	m.add(b, open)
	b.jobs = all
}

// inheritFailure gives j the failure, if any, of its counterpart in the build that it retries.
func (j *job) inheritFailure(old *job) {
	if last := old.lastRun(); last != nil && last.hasFailed() {
		j.before = last
	}
}

// reopen runs jobs again in a build that has not ended, and reports whether that is possible.
func (m *model) reopen(b *build, again func(*job) bool, e *event) bool {
	if slices.ContainsFunc(b.jobs, func(j *job) bool { return j.status == running && again(j) || j.parent != nil && again(j.parent) }) {
		return false
	}
	jobs := slices.DeleteFunc(slices.Clone(b.jobs), func(j *job) bool { return !again(j) || j.excluded })
	b.changed = true
	rollback := m.rollback(e)
	for _, j := range jobs {
		if !j.status.open() && !j.unreleased() {
			j.before = new(*j)
		}
		if j.hasResult() || j.status == passed {
			j.lastResult = new(*j)
		}
		if j.status != blocked {
			j.run = run{status: blocked, retried: true, released: j.isPlan(), requestedAt: m.clock}
		}
		if e.Rollback {
			j.rollbackOver = rollback
		}
	}
	for _, j := range jobs {
		m.advance(j)
	}
	return true
}

// resultKey holds the inputs of a job with "reuse", and the ref that stores its result.
type resultKey struct {
	ref          ref
	name, reads  string
	contents     int
	input, works bool
}

func (j *job) resultKey(r ref) resultKey {
	generated := j.declared != j.pipeline.prefix()+j.def.Name // its file has no inputs
	return resultKey{r, j.name, j.reads, j.commit.contents[strings.Index(directories, j.def.Reuse)], j.input && !generated, j.works}
}

// resultScopes returns the refs whose results the jobs of b may reuse. They store theirs in the first. A build has a
// scope of its own if its results must not mix with those of less trusted builds.
func (b *build) resultScopes() []ref {
	own, main := ref{b.ref.repo, fmt.Sprint("build ", b.id)}, b.ref.main()
	chosen := b.event != doPullRequest && (b.old || b.input && b.event == manual || b.activity != nil)
	privileged := b.has(func(j *job) bool {
		return !j.excluded && (j.def.Environment == production || b.protected() && (j.def.Trigger || j.def.Generate != nil))
	})
	switch {
	case privileged && (chosen || !b.protected()):
		return []ref{own, main}
	case b.lowered() || b.offRef:
		return []ref{{b.ref.repo, "unverified " + b.ref.name}, main}
	case chosen && b.protected():
		return []ref{{b.ref.repo, "manual"}, main}
	}
	return []ref{b.ref, main}
}

// storeResult records the last attempt of a job. A failure hides the results of other refs.
func (m *model) storeResult(j *job, st status) {
	if j.def.Reuse != "" && (st == passed || st == failed) {
		result := j.jobResult
		result.failed = st == failed
		m.results[j.resultKey(j.resultScopes()[0])] = result
	}
}

// reusable returns the result that a job takes instead of running.
func (m *model) reusable(j *job) (jobResult, bool) {
	if j.kind != runsSteps || j.def.Reuse == "" || j.retryOf != nil || j.retried || j.failedOnce {
		return jobResult{}, false
	}
	result, found := m.results[j.resultKey(j.resultScopes()[0])]
	if !found {
		result, found = m.results[j.resultKey(j.ref.main())]
	}
	return result, found && !result.failed
}
