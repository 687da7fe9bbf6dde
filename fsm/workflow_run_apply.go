package fsm

// This file starts the builds of the event workflow_run. The entry that ends a workflow's last job also adds that build,
// so it is added exactly once, whichever leader fails.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// maxRunChain is the number of builds that can follow one another through workflow_run, as on GitHub.
const maxRunChain = 3

// pipelineFileName is the name under which workflow_run reports the jobs of a single pipeline file.
const pipelineFileName = "narwhal.yml"

// auditRunSkipped reports a workflow_run that the queue limit has dropped.
const auditRunSkipped AuditAction = "workflow_run_skipped"

// runID identifies the jobs of one workflow or pipeline in a build.
type runID struct {
	build    BuildID
	pipeline string
}

// noteEnded makes startWorkflowRuns check the run of a job that has ended.
func (tx *txn) noteEnded(j *Job) {
	run := runID{j.ID.Build, j.declared().pipeline()}
	if tx.version >= stateversion.Outcomes && j.ID.Seq != 0 && !slices.Contains(tx.dirtyRuns, run) {
		tx.dirtyRuns = append(tx.dirtyRuns, run)
	}
}

// startWorkflowRuns adds a build for each run that the command has ended, if a file asks for it.
func (tx *txn) startWorkflowRuns() {
	dirty := tx.dirtyRuns
	tx.dirtyRuns = nil
	for _, run := range dirty {
		b, ok := tx.builds.Get(run.build.key())
		if !ok || b.Commit.Bundle != "" {
			continue
		}
		r, ok := tx.repos.Get(nameKey(b.Commit.Repo))
		if !ok || r.subscriptions().Of(activity.WorkflowRun) == nil {
			continue
		}
		jobs := slices.DeleteFunc(collect(&tx.jobs, b.ID.key())[1:], func(j *Job) bool {
			return j.declared().pipeline() != run.pipeline
		})
		if conclusion := conclusionOf(jobs); conclusion != "" {
			tx.startWorkflowRun(r, b, jobs, conclusion)
		}
	}
}

// conclusionOf returns the result of a run. It returns "" if a job has not ended, or if none has run in this build.
func conclusionOf(jobs []*Job) string {
	ran := slices.ContainsFunc(jobs, func(j *Job) bool { return j.TakenFrom == nil && j.doesWork() })
	if !ran || openStatus(jobs, true) != "" {
		return ""
	}

	switch runResult(jobs) {
	case Failed, Errored:
		return activity.Failure
	case Canceled:
		return activity.Canceled
	}
	return activity.Success
}

// startWorkflowRun adds the build that follows a run of jobs in b. It has at most the trust level of b.
func (tx *txn) startWorkflowRun(r *Repo, b *Build, jobs []*Job, conclusion string) {
	j := jobs[0].declared()
	from, level := &b.Commit, tx.policy().trust(b)
	run := &activity.Run{
		Build: uint64(b.ID), Conclusion: conclusion, Event: from.workflowEvent(), SHA: from.SHA, Base: from.Base,
		Branch: cmp.Or(from.SourceBranch, from.Branch(), from.Tag()), PullRequest: from.PullRequest,
		Protected: level == TrustProtected, Ref: from.Ref, PushedAt: uint64(tx.pushedAt(b)),
	}
	if i := slices.IndexFunc(jobs, (*Job).wasNotRunHere); i >= 0 && conclusion == activity.Success && r.SkipsUnsupported {
		run.NotRun = jobs[i].declared().Name
	}

	name := j.runName()
	if w := j.workflow(); w != nil {
		run.Path = w.File
		b.identifyRun(run)
	}
	if earlier := from.run(); earlier != nil {
		run.Chain = earlier.Chain
		if tx.version >= stateversion.SafeDefaults {
			run.EarlierRefs = append(slices.Clip(earlier.EarlierRefs), earlier.Ref)
		}
	}
	if len(run.Chain) == maxRunChain || slices.Contains(run.Chain, name) {
		return
	}
	run.Chain = append(slices.Clip(run.Chain), name)
	c := Commit{
		Repo: r.Name, CloneURL: r.CloneURL, Forge: r.Forge, Event: activity.WorkflowRun, Action: activity.Completed,
		Fork: level == TrustFork, Facts: RepoFacts{ID: r.ForgeID},
		Pusher:   cmp.Or(from.Pusher, b.By, ByCluster), // otherwise github.actor would be the author of the default branch's head
		Activity: &activity.Activity{ID: fmt.Sprintf("%d/%d/%s", b.ID, tx.index, j.pipeline()), Subjects: []string{name}, Run: run},
	}
	// Only the later links of a chain can multiply, so the queue limit applies to those.
	result := tx.addBuild(&AddBuild{Key: c.Key(), Commit: c, Acknowledged: len(run.Chain) == 1})
	if errors.Is(result.Err, ErrQueueFull) {
		tx.audit(AuditEvent{Did: auditRunSkipped, By: ByCluster, On: name, Repo: r.Name, Build: b.ID})
	}
	if result.Err == nil && !result.Known {
		tx.inheritCause(result.Build, b, jobs)
		tx.inheritWaiters(result.Build, b.ID)
	}
	if b.Interrupted || tx.carriesRestoredChanges(jobs...) { // the lost entries may have started it too
		tx.markInterrupted(result.Build)
	}
}

// runName returns the name under which workflow_run reports the workflow or pipeline of a job.
func (j *Job) runName() string {
	if w := j.workflow(); w != nil {
		return w.Workflow
	}
	return cmp.Or(j.pipeline(), pipelineFileName)
}

// identifyRun adds the identity of b's run of the workflow run.Path.
func (b *Build) identifyRun(run *activity.Run) {
	own, ok := b.Run(run.Path)
	if !ok {
		return
	}

	run.ID = uint64(own.ID)
	run.Number = own.Number
	run.Attempt = own.Attempt
	run.Title = own.Title
	if own.Title == "" && (run.Event == string(EventPush) || run.Event == string(EventPullRequest)) {
		run.Title = b.Commit.Message
	}
}

// pushedAt returns the build of the push that moved b's ref to b's commit, or 0. That build may be archived.
func (tx *txn) pushedAt(b *Build) BuildID {
	id := tx.pushesOf(&b.Commit).lastPushOf(b.Commit.SHA)
	if b.Commit.Event == EventPush {
		return max(id, b.headAt())
	}
	return id
}

// run returns the run that a build of c follows, or nil.
func (c *Commit) run() *activity.Run {
	if c.Activity == nil {
		return nil
	}
	return c.Activity.Run
}

// followsOlderRun reports whether b and d both follow runs of one ref, and the commit of b's run was pushed earlier. Such
// builds can both be of the default branch's head, while their jobs deploy the commit of the run.
func (b *Build) followsOlderRun(d *Deployment) bool { return isOlderRun(b.Commit.run(), d.Run) }

// inheritCause gives a workflow_run the commit and the users of its cause. If one of them has chosen that commit or its
// time, it counts as manual: its jobs may deploy that commit.
func (tx *txn) inheritCause(id BuildID, cause *Build, run []*Job) {
	b, _ := tx.builds.Get(id.key())
	next := *b
	next.Source = tx.sourceOfRun(cause, run)
	next.StartedBy = withUser(cause.StartedBy, cause.By)
	next.CountsAsManual = cause.TrustedEvent() == EventManual || cause.RefState != RefCurrent
	tx.putBuild(&next)
}
