package fsm

// This file ends the jobs of a workflow that are not run here, and the jobs that need them. The result of such a job is
// unknown. It counts as a success in conditions, so that it skips no dependent: each is refused instead, unless a rule
// lets it run. A job that passes up to a step that only GitHub can run has the same effect on its dependents.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (j *Job) wasNotRunHere() bool {
	return j.Cause == CauseNotRunHere && (j.Status == Skipped || j.Status == Passed)
}

// runsInPart reports whether a job may run without a step that its name stands for. Its status has ownStatusSuffix.
func (j *Job) runsInPart() bool { return j.workflow() != nil && len(j.workflow().MissingActions) > 0 }

// pagesEnvironment is the environment that GitHub creates for its Pages.
const pagesEnvironment = "github-pages"

// dropPagesEnvironment lets a job that cannot deploy to Pages run its other steps, if the repository lacks that
// environment. The job then has neither its name in an ID token nor a deployment.
func (tx *txn) dropPagesEnvironment(j *Job) {
	if !j.runsInPart() || j.Environment() != pagesEnvironment {
		return
	}
	if _, exists := tx.policy().environment(j.Repo, pagesEnvironment); exists {
		return
	}

	j.Spec = new(*j.Spec)
	j.Spec.Environment = ""
	j.Spec.EnvironmentURL = ""
}

// leftToForge reports whether the job is not run here if it is reached. The forge's own CI may report it.
func (j *Job) leftToForge() bool { return j.declared().workflow().NotRun != "" }

// mayAddNoStatus reports whether j is a placeholder whose jobs may all be left to the forge.
func (j *Job) mayAddNoStatus() bool { return j.declared().workflow().MayNotRun }

// forgeNames has the first job that is left to the forge for each name of a status, in lower case.
type forgeNames map[string]*Job

func namesLeftToForge(forge TargetKind, jobs []*Job, c *Commit) forgeNames {
	names := make(forgeNames)
	for _, j := range slices.Backward(jobs) {
		if j.workflow() != nil && (j.leftToForge() || j.runsInPart()) {
			names[strings.ToLower(j.statusName(forge, c))] = j
		}
	}
	return names
}

const ownStatusSuffix = " [narwhal]"

// avoid returns the name for j's status, so that its success does not stand for a job that is not run here. A job that
// is added after j has no effect, because the name of a status cannot change.
func (names forgeNames) avoid(name string, j *Job) string {
	if j.runsInPart() {
		return name + ownStatusSuffix
	}

	other := names[strings.ToLower(name)]
	if other == nil || j.leftToForge() || other.ID.Seq == j.Parent {
		return name
	}
	if addedLater := other.ID.Seq > j.ID.Seq && other.Parent != j.Parent; addedLater {
		return name
	}
	return name + ownStatusSuffix
}

// endIfNotRunHere ends a blocked job that is not run here or needs such a job, and reports whether it did. r is the
// result of checkNeeds.
func (tx *txn) endIfNotRunHere(j *Job, r readiness) bool {
	o, ok := tx.notRunOutcome(j, r)
	if ok {
		tx.endJob(j, o)
	}
	return ok
}

func (tx *txn) notRunOutcome(j *Job, r readiness) (o Outcome, ok bool) {
	w := j.declared().workflow()
	if tx.version < stateversion.SafeDefaults || r == needsPending {
		return o, false
	}
	if w == nil {
		return tx.refusalAfterRun(j, r)
	}

	need := tx.unknownResult(j, r)
	isDecided := j.declared().Spec.Deferred == nil || need != "" // a follow-up plan may still skip a placeholder
	switch {
	case w.NotRun != "" && r == runnable && isDecided:
		return Outcome{Status: Skipped, Cause: CauseNotRunHere, Message: w.NotRun}, true
	case w.NotRun == "" && need != "":
		message := fmt.Sprintf(`it needs %s, which is not run here; add the rule "job=%s skip" or "job=%[2]s run" with `+
			"`narwhal config set runs-on RULE --add --repo %s`, then retry", need, j.pipeline()+"/"+w.Key, j.Repo)
		return Outcome{Status: Errored, Cause: CauseNeedsNotRun, Message: tx.withPlanAdvice(j, message)}, true
	}
	return o, false
}

// refusalAfterRun is notRunOutcome for a job of narwhal.yml. One that another job has added shares that job's rule.
func (tx *txn) refusalAfterRun(j *Job, r readiness) (o Outcome, ok bool) {
	run, spec := tx.buildOf(j).Commit.run(), j.declared().Spec
	if run == nil || run.NotRun == "" || r != runnable || j.Parent != 0 || spec.RunsRegardless {
		return o, false
	}

	message := fmt.Sprintf(`it needs %s, which is not run here; add the rule "job=%s run" with `+
		"`narwhal config set runs-on RULE --add --repo %s`, then retry", run.NotRun, spec.DeclaredName(), j.Repo)
	return Outcome{Status: Errored, Cause: CauseNeedsNotRun, Message: tx.withPlanAdvice(j, message)}, true
}

// unknownResult returns the name of a job that was not run here and whose result j depends on, or "". After
// workflow_run, each job depends on those of the run.
func (tx *txn) unknownResult(j *Job, r readiness) string {
	if need := tx.unknownNeed(j, r); need != nil {
		return need.declared().Name
	}

	run := tx.buildOf(j).Commit.run()
	if run == nil || r != runnable || j.declared().workflow().RunsRegardless {
		return ""
	}
	return run.NotRun
}

// unknownNeed returns a dependency of j that was not run here, if j would run after its success or its failure.
func (tx *txn) unknownNeed(j *Job, r readiness) *Job {
	need := tx.findNotRun(j, new(seqSet))
	if need == nil || tx.acceptsPartialNeeds(j) {
		return nil
	}

	if r != runnable && j.RunCanceled == nil {
		r, _ = checkNeeds(tx.assumingNotRun(Failed), j, tx.version)
	}
	if r != runnable {
		return nil
	}
	return need
}

// findNotRun returns a job that was not run here, and that j needs directly or through skipped or refused jobs.
func (tx *txn) findNotRun(j *Job, seen *seqSet) *Job {
	if w := j.declared().workflow(); w == nil || w.RunsRegardless {
		return nil
	}

	for _, seq := range j.Needs {
		need, ok := tx.jobs.Get(JobID{Build: j.ID.Build, Seq: seq}.key())
		if !ok || need.Status != Skipped && need.Cause != CauseNeedsNotRun && !need.wasNotRunHere() || !seen.add(seq) {
			continue
		}
		if need.wasNotRunHere() {
			return need
		}
		if found := tx.findNotRun(need, seen); found != nil {
			return found
		}
	}
	return nil
}

// acceptsPartialNeeds reports whether j keeps the rule of state version 11, with which the other jobs of a matrix or a
// call decide its result. That applies only to the repositories of that version.
func (tx *txn) acceptsPartialNeeds(j *Job) bool {
	if r, ok := tx.repos.Get(nameKey(j.Repo)); !ok || r.SkipsUnsupported {
		return false
	}

	with, _ := needLevels(tx.jobs.Get, j, tx.version)
	without, _ := needLevels(tx.assumingNotRun(Skipped), j, tx.version)
	return slices.EqualFunc(with, without, func(a, b needLevel) bool { return maps.Equal(a.results, b.results) })
}

// assumingNotRun returns a lookup in which the jobs that were not run here have another status, and no cause.
func (tx *txn) assumingNotRun(status Status) jobLookup {
	return func(key []byte) (*Job, bool) {
		j, ok := tx.jobs.Get(key)
		if ok && j.wasNotRunHere() {
			j = new(*j)
			j.Status = status
			j.Cause = ""
		}
		return j, ok
	}
}

// countNotRunHere returns the value of b.NotRunHere after a job has ended. A retry can copy or reopen such jobs.
func (tx *txn) countNotRunHere(b *Build, ended *Job) (n int) {
	if !ended.wasNotRunHere() && b.NotRunHere == 0 && b.RetryOf == 0 {
		return 0
	}

	each(tx.jobs.Root(), b.ID.key(), func(j *Job) {
		if j.wasNotRunHere() {
			n++
		}
	})
	return n
}

// migrateUnsupported gives the repositories that migrateRepos has just created the default of all existing ones.
func (tx *txn) migrateUnsupported() {
	for _, old := range collect(&tx.repos, nil) {
		r := *old
		r.SkipsUnsupported = false
		tx.putRepo(&r)
	}
}
