package fsm

// This file keeps a deployment from going back to an older commit without a rollback. A job is checked whenever it is
// queued or approved, and again whenever another deployment to its environment starts or passes.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// ErrRollback is returned for the approval or retry of a deployment that is older than the current one, if the request
// is not a rollback.
var ErrRollback = errors.New("the deployment needs a rollback")

// AuditRollbackStarted is the audit action for the start of a deployment that is a rollback.
const AuditRollbackStarted AuditAction = "rollback_started"

// active returns the current deployment of each job, followed by those that are running.
func (e *Environment) active() []*Deployment {
	list := slices.Clone(e.Jobs)
	if e.Current != nil && len(list) == 0 { // before state version 12
		list = append(list, e.Current)
	}
	for _, d := range e.Deployments {
		if d.Status == Running {
			list = append(list, d)
		}
	}
	return list
}

// newerDeployments returns the active deployments of env that j would replace with an older commit.
func (tx *txn) newerDeployments(env *Environment, j *Job) []*Deployment {
	if tx.version < stateversion.Outcomes || j.SkipsAllSteps() {
		return nil
	}
	return slices.DeleteFunc(env.active(), func(d *Deployment) bool { return !tx.wouldRevert(j, d) && !tx.mayBeMerged(j, d) })
}

// wouldRevert reports whether j deploys an older commit than d, of the same service.
func (tx *txn) wouldRevert(j *Job, d *Deployment) bool {
	b := tx.buildOf(j)
	isSameService := (tx.mayDeployServiceOf(j, d) || tx.mayUndo(j, d)) && !tx.isOtherPreview(j, d)
	if tx.version >= stateversion.SafeDefaults && !isSameService {
		return false
	}
	return b.olderThan(d, tx.pushesOf(&b.Commit)) || b.followsOlderRun(d) || b.Source.olderThan(d.Source)
}

// conflict is a deployment that a job would replace with an older commit, without a rollback.
type conflict struct {
	env   *Environment
	newer *Deployment
	build *Build // of the job
	step  string // the manual step that is to be approved, if any
}

// findConflict returns the job's conflict, preferably with the current deployment. ok is false if it has none.
func (tx *txn) findConflict(j *Job) (c conflict, ok bool) { return tx.findStepConflict(j, "") }

// findStepConflict is findConflict for the approval of a manual step. A newer deployment does not count if it still
// needs an approval for the same step, so that users can approve several in order.
func (tx *txn) findStepConflict(j *Job, step string) (c conflict, ok bool) {
	env, ok := tx.policy().environment(j.Repo, j.Environment())
	if !ok {
		return c, false
	}
	for _, d := range tx.newerDeployments(env, j) {
		if newer, ok := tx.jobs.Get(d.Job.key()); ok && step != "" && d.Status == Running && newer.needsApprovalOf(step) {
			continue
		}
		if tx.rollbackOver(j, d) == nil {
			return conflict{env, d, tx.buildOf(j), step}, true
		}
	}
	return c, false
}

func (c conflict) String() string {
	verb := "deployed"
	if c.newer.Status == Running {
		verb = "is deploying"
	}
	own, newer := c.commits()
	return fmt.Sprintf("commit %.10s is older than %.10s, which job %s %s to %s", own, newer, c.newer.Job, verb, c.env.Name)
}

// commits returns the commit of the job and the newer one.
func (c conflict) commits() (own, newer string) {
	if c.build.Source.olderThan(c.newer.Source) {
		return c.build.Source.SHA, c.newer.Source.SHA
	}
	if c.build.followsOlderRun(c.newer) {
		return c.build.Commit.run().SHA, c.newer.Run.SHA
	}
	return c.build.Commit.SHA, c.newer.SHA
}

// refusal returns the conflict and the command that rolls back. verb is "approve" or "retry".
func (c conflict) refusal(verb string, job JobID) string {
	command := fmt.Sprintf("narwhal %s %s", verb, job)
	if c.step != "" {
		command = ApproveCommand(job.String(), c.step)
	}
	return fmt.Sprintf("%s; to roll back, run `%s --rollback`", c, command)
}

// warning returns the text for an environment that does not require rollbacks.
func (c conflict) warning(repo string) string {
	return fmt.Sprintf("%s; to refuse such deployments, run `narwhal environment set %s --repo %s --require-rollback`",
		c, c.env.Name, repo)
}

// checkRollback returns an error that wraps ErrRollback if the environment of j would refuse it.
func (tx *txn) checkRollback(j *Job, verb string) error {
	if c, ok := tx.findConflict(j); ok && c.env.RequireRollback {
		return fmt.Errorf("%w: %s", ErrRollback, c.refusal(verb, j.ID))
	}
	return nil
}

// checkRetryRollback rejects the retry of a single job that would be refused. Other retries have more to run, so they
// are accepted, and only their deployments are refused.
func (tx *txn) checkRetryRollback(c *AddBuild) error {
	j, ok := tx.jobs.Get(JobID{Build: c.RetryOf, Seq: c.RetryJob}.key())
	if !ok || c.Rollback || !j.Status.Terminal() || j.Status == Skipped {
		return nil
	}
	again, b := *j.declared(), tx.buildOf(j)
	again.Rollback = nil
	if tx.canReopen(b) {
		return tx.checkRollback(&again, "retry")
	}
	env, ok := tx.policy().environment(j.Repo, again.Environment())
	if !ok || !env.RequireRollback {
		return nil
	}
	if newer := tx.newerDeployments(env, j); len(newer) > 0 { // the new build inherits no rollback
		return fmt.Errorf("%w: %s", ErrRollback, conflict{env, newer[0], b, ""}.refusal("retry", j.ID))
	}
	return nil
}

// refuseOlder ends a job that is not placed if it needs a rollback, and reports whether it did. If the environment does
// not require one, it sets the job's warning, and the caller must store the job.
func (tx *txn) refuseOlder(j *Job) bool {
	if d := tx.undoneRollback(j); d != nil {
		tx.endJob(j, tx.rolledBackOutcome(j, d))
		return true
	}

	c, ok := tx.findConflict(j)
	switch {
	case !ok:
		return false
	case !c.env.RequireRollback:
		j.RollbackWarning = c.warning(j.Repo)
		return false
	}

	o := refusedOutcome(notDeployed + c.refusal("retry", j.ID))
	if tx.isForcedBack(c.env, j) || tx.isTaggedBack(c.env, j) { // otherwise the newest request would be green, and not deployed
		o.Status, o.Cause = Errored, CauseDenied
	}
	if tx.mayBeOtherService(c.env, j) {
		o = uncertainOutcome(o, c.newer)
	} else if mayBeOtherPackage(c.build.Commit.Ref, c.newer.Ref) && tx.version >= stateversion.SafeDefaults {
		o.Status, o.Cause = Errored, CauseDenied
		o.Message += fmt.Sprintf(". That is safe if the tag %s is of another package", cutRef(c.newer.Ref, "refs/tags/"))
	} else if tx.mayRemovePreview(j) {
		o.Status, o.Cause = Errored, CauseDenied
		o.Message += ". That is safe if the job only removes a preview"
	}
	tx.endJob(j, o)
	return true
}

// uncertainOutcome makes a refusal an error, because d may deploy another service. Otherwise the build would be green
// although no job has deployed its own.
func uncertainOutcome(o Outcome, d *Deployment) Outcome {
	o.Status, o.Cause = Errored, CauseDenied
	o.Message += fmt.Sprintf(". That is safe if %q deploys another service", d.JobName)
	return o
}

// notDeployed starts the message of a deployment that was refused before it ran.
const notDeployed = "not deployed: "

// wasRefused reports whether a build did not pass only because newer work has replaced one of its deployments.
func (tx *txn) wasRefused(b *Build) bool {
	return severity(b.Result()) == 0 && slices.ContainsFunc(collect(&tx.jobs, b.ID.key()), func(j *Job) bool {
		return j.Overtaken != "" || j.wasRefused()
	})
}

// refusedOutcome returns the outcome of a deployment that needs a rollback. Like a rejection, it is not a failure of
// the commit.
func refusedOutcome(message string) Outcome {
	return Outcome{Status: Canceled, Cause: CauseRejected, Message: message}
}

// recheckDeployments adds a repository to the next call of checkDeployments.
func (tx *txn) recheckDeployments(repo string) {
	if r, ok := tx.repos.Get(nameKey(repo)); ok && len(r.Environments) > 0 && tx.version >= stateversion.Outcomes {
		tx.dirtyRepos = append(tx.dirtyRepos, repo)
	}
}

// checkDeployments checks the queued and running deployments of the repositories in which an environment or a ref has
// changed since the last call, and the jobs that were queued after a run. Ending a job can start or end further deployments.
func (tx *txn) checkDeployments() {
	for len(tx.afterRuns)+len(tx.dirtyRepos) > 0 {
		if len(tx.afterRuns) > 0 {
			tx.refuseRepeatedJobs()
			continue
		}

		repo := tx.dirtyRepos[0]
		tx.dirtyRepos = tx.dirtyRepos[1:]
		var ids []JobID
		tx.eachLive(func(b *Build) bool {
			if b.Commit.Repo != repo {
				return true
			}
			for _, j := range collect(&tx.jobs, b.ID.key()) {
				if j.Environment() != "" {
					ids = append(ids, j.ID)
				}
			}
			return true
		})
		for _, id := range ids {
			if j, ok := tx.jobs.Get(id.key()); ok {
				tx.checkDeployment(*j)
			}
			if j, ok := tx.jobs.Get(id.key()); ok {
				tx.stopWorkBeforeRollback(j, ids)
			}
		}
	}
}

// checkDeployment refuses a queued job that has become older, and stops a running job at the moment a newer one passes.
// A running job that only a forced push has made older continues, because it is the last to change the environment.
func (tx *txn) checkDeployment(j Job) {
	if j.Status != Queued && !j.Status.Placed() || j.Overtaken != "" || tx.holdIfInherited(&j) {
		return
	}
	c, ok := tx.findConflict(&j)
	switch {
	case !ok || j.Status.Placed() && !c.newer.EndedAt.Equal(tx.now):
	case !c.env.RequireRollback:
		j.RollbackWarning = c.warning(j.Repo)
		tx.putJob(&j)
	case j.Status == Queued:
		tx.refuseOlder(&j)
	default:
		_, newer := c.commits()
		message := fmt.Sprintf("stopped: %s. Both jobs ran at once, so check the environment, or deploy %.10s again "+
			"with `narwhal retry %s`", c.refusal("retry", j.ID), newer, c.newer.Job)
		tx.stopOvertaken(&j, message, c.newer.Job.Build)
	}
}

// stopOvertaken stops a running deployment in favor of another build's.
func (tx *txn) stopOvertaken(j *Job, message string, by BuildID) {
	j.Overtaken = message
	tx.putJob(j)
	tx.recordCancel(j.ID.Build, j.ID.Seq, 0)
	tx.stopJob(j, buildName(by), 0)
}

// describeRollback fills in the fields of j's deployment d that order it. earlier is the record that d
// replaces, or nil.
func (tx *txn) describeRollback(env *Environment, j *Job, d, earlier *Deployment) {
	b := tx.buildOf(j)
	d.History, d.HeadAt, d.Run, d.Comment = b.History, b.headAt(), b.Commit.run(), j.Comment
	d.Warning = cmp.Or(j.Overtaken, j.RollbackWarning)
	if tx.version >= stateversion.SafeDefaults {
		d.Of, d.Source, d.Began = j.Spec.Of, b.Source, tx.beginningOf(j)
		d.Preview = b.Commit.isPreview()
	}
	if r := tx.rollbackOf(j); r != nil {
		d.RolledBack = r.At
	}

	if earlier != nil && earlier.RollbackFrom != "" {
		d.RollbackFrom, d.RollbackBy = earlier.RollbackFrom, earlier.RollbackBy
		return
	}
	for _, newer := range tx.newerDeployments(env, j) {
		if r := tx.rollbackOver(j, newer); r != nil {
			from, to := newer.SHA, d.SHA
			if d.Source.olderThan(newer.Source) {
				from, to = newer.Source.SHA, d.Source.SHA
			}

			d.RollbackFrom, d.RollbackBy = from, r.By
			tx.audit(AuditEvent{
				Did: AuditRollbackStarted, By: r.By, On: j.ID.String(), Repo: j.Repo, Build: b.ID,
				Comment: fmt.Sprintf("%s from %.10s to %.10s", env.Name, from, to),
			})
			return
		}
	}
}

// inheritCommitFacts gives a retry what is known about its commit and its users. The retried build may be archived.
func (tx *txn) inheritCommitFacts(b *Build) {
	old, ok := tx.builds.Get(b.RetryOf.key())
	if ok && old.Source != nil {
		b.Source = new(*old.Source)
		b.Source.Began, b.Source.Rollback = moment{}, nil
	}
	if ok && tx.version >= stateversion.SafeDefaults { // for the builds that it starts
		b.History, b.HeadAt = old.History, old.HeadAt
	}

	if r, known := tx.repos.Get(nameKey(b.Commit.Repo)); !ok || !known || len(r.Environments) == 0 ||
		tx.version < stateversion.Outcomes {
		return
	}
	b.History, b.HeadAt, b.StartedBy = old.History, old.headAt(), withUser(old.StartedBy, old.By)
}

// withUser returns users with user added, unless it is empty or already listed.
func withUser(users []string, user string) []string {
	if user == "" || slices.Contains(users, user) {
		return users
	}
	return append(slices.Clip(users), user)
}
