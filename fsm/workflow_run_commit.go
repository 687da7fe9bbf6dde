package fsm

// This file keeps a deployment after workflow_run from shipping an untested commit. As on GitHub, such a build is of
// the default branch's head, which a later push may have moved since the run began.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/skipmarker"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// The ways in which a step names the run that its build follows.
var (
	runIDNames     = []string{"workflow_run.id", "NARWHAL_RUN_BUILD"}
	runCommitNames = []string{"workflow_run.head_sha", "workflow_run.head_commit.id", "NARWHAL_RUN_COMMIT"}
)

// untestedCommitRefusal returns why a job of b must not start, or "". A running job may finish.
func (s *State) untestedCommitRefusal(b *Build, j *Job) string {
	if b.Commit.run() == nil || j.Status == Running || !s.leadsToDeployment(j) {
		return ""
	}

	tx := begin(s, s.index)
	source := tx.sourceOfFiles(b, j)
	if source == nil {
		return ""
	}

	run, base := tx.firstRunOfChain(source)
	if run == nil || run.SHA == base.Commit.SHA || tx.canStandInFor(base, run) {
		return ""
	}

	fix := "give actions/checkout `ref: ${{ github.event.workflow_run.head_sha }}`"
	switch {
	case run.Build != b.Commit.run().Build:
		fix = "follow that workflow directly, or pass its files on as artifacts"
	case j.workflow() == nil:
		fix = "check out $NARWHAL_RUN_COMMIT, and name that variable in the step's command"
	}
	return fmt.Sprintf("%s has passed on %.10s, but this job would deploy %.10s, the head of %s; to deploy the tested commit, %s",
		run.Chain[len(run.Chain)-1], run.SHA, source.Commit.SHA, source.Commit.Branch(), fix)
}

// sourceOfFiles returns the build whose commit a job of b works with: b, or the build that b follows. It returns nil if
// the job has no such files, or may need them only for its scripts.
func (tx *txn) sourceOfFiles(b *Build, j *Job) *Build {
	run := b.Commit.run()
	text := j.stepText()
	for _, need := range tx.neededJobs(j) {
		if a, _ := need.Current(); len(need.Outputs) > 0 || a.Artifacts != nil {
			text += need.stepText()
		}
	}

	isNamed := func(name string) bool { return strings.Contains(text, name) }
	switch {
	case slices.ContainsFunc(runCommitNames, isNamed) || isNamed(run.SHA): // a called workflow has the value
		followed, _ := tx.builds.Get(BuildID(run.Build).key())
		return followed
	case slices.ContainsFunc(runIDNames, isNamed) || !j.checksOutBuild():
		return nil
	}
	return b
}

// firstRunOfChain returns the run that has led to b through passed runs of b's ref, or nil. base is the build of the
// chain that has created b's commit, or else b.
func (tx *txn) firstRunOfChain(b *Build) (first *activity.Run, base *Build) {
	base = b
	for run := b.Commit.run(); run != nil; run = b.Commit.run() {
		if run.Conclusion != activity.Success || run.Ref != base.Commit.Ref || len(run.Chain) == 0 {
			return nil, base
		}
		first = run

		followed, ok := tx.builds.Get(BuildID(run.Build).key())
		if !ok || followed.ID >= b.ID {
			break
		}
		if slices.Contains(createdCommits(collect(&tx.jobs, followed.ID.key())), base.Commit.SHA) {
			base = followed
		}
		b = followed
	}
	return first, base
}

// checksOutBuild reports whether the job gets the files of its build's commit, or of that commit's ref.
func (j *Job) checksOutBuild() bool {
	if j.workflow() == nil && !j.Spec.Clone.Skip {
		return true
	}

	isOwn := func(c jobspec.Checkout) bool { return c.Ref == "" || c.OwnRef }
	return j.stepRuntime() != nil && slices.ContainsFunc(j.stepRuntime().Checkouts, isOwn)
}

// stepText returns the job's steps and variables, for a search.
func (j *Job) stepText() string {
	if j.Spec == nil {
		return ""
	}

	steps, _ := json.Marshal(j.Spec.Steps) // they were decoded from JSON
	texts := append(slices.Collect(maps.Values(j.Spec.Env)), string(steps))
	if spec := j.stepRuntime(); spec != nil {
		texts = append(texts, spec.Program, spec.Contexts)
	}
	return strings.Join(texts, "\n")
}

// canStandInFor reports whether the commit of b may be deployed instead of that of a run. It may if the run's workflow
// has passed or left out the pushes since.
func (tx *txn) canStandInFor(b *Build, run *activity.Run) bool {
	if b.Source != nil && b.Source.Rollback != nil {
		return false
	}

	isSkipped := skipmarker.Find(b.Commit.Message) != "" // its push need not have arrived
	head := tx.pushOf(&b.Commit)
	if head == 0 && !isSkipped { // its webhook is late, or both builds are archived
		_, isRecent := tx.builds.Get(BuildID(run.Build).key())
		return !isRecent
	}

	for _, push := range pushesOf(tx.pushes.Root(), tx.builds.Get, &b.Commit, cmp.Or(head, b.ID)) {
		if push.Commit.SHA == run.SHA {
			break
		}
		if push.ID == head && isSkipped {
			continue
		}

		if result := tx.resultOfSameWorkflow(push, run); result != Skipped {
			return result == Passed
		}
	}
	return true
}

// pushOf returns the state's last build of a push of c to its ref, or 0.
func (tx *txn) pushOf(c *Commit) (id BuildID) {
	for _, b := range tx.buildsOfCommit(c) {
		if b.IsPush() && b.Commit.Ref == c.Ref {
			id = b.ID
		}
	}
	return id
}

// resultOfSameWorkflow returns the result of a run's workflow or pipeline in another build. It is Skipped if that build
// leaves it out.
func (tx *txn) resultOfSameWorkflow(b *Build, run *activity.Run) Status {
	jobs := collect(&tx.jobs, b.ID.key())
	switch plan := jobs[0]; {
	case plan.Cause == CauseSkipped:
		return Skipped
	case plan.Status != Passed:
		return plan.Status
	}

	name := run.Chain[len(run.Chain)-1]
	jobs = slices.DeleteFunc(jobs[1:], func(j *Job) bool {
		if w := j.declared().workflow(); w != nil {
			return w.File != run.Path && w.Workflow != name
		}
		return j.declared().runName() != name
	})
	if status := openStatus(jobs, true); status != "" {
		return status
	}
	return runResult(jobs)
}
