package fsm

// A branch also runs jobs for changes that it has not made; see pipeline.Job.Inherited. Its files for such a job may be older
// than the published ones. This file keeps the job from publishing them without an approval. It uses no job's name.

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (j *Job) isInherited() bool {
	spec := j.declared().Spec
	return spec != nil && spec.Inherited
}

// isInheritedRun reports whether only inherited changes have selected the jobs of a run.
func isInheritedRun(run []*Job) bool {
	isOwn := func(j *Job) bool { return j.Status != Skipped && !j.isInherited() }
	return slices.ContainsFunc(run, (*Job).isInherited) && !slices.ContainsFunc(run, isOwn)
}

// markInherited marks a new job of b if an inherited job has added it, or b follows an inherited run.
func (tx *txn) markInherited(b *Build, j *Job) {
	parent, ok := tx.jobs.Get(JobID{Build: b.ID, Seq: j.Parent}.key())
	if ok && parent.isInherited() || b.Source != nil && b.Source.Inherited {
		j.Spec = new(*j.Spec)
		j.Spec.Inherited = true
	}
}

// publishesInherited reports whether a job of b is inherited, has no approval, and has a means to change another system.
func (p policy) publishesInherited(b *Build, j *Job, nodes iter.Seq[*Node]) bool {
	if p.version < stateversion.SafeDefaults || !j.isInherited() || j.ApprovedBy != "" {
		return false
	}

	j = j.declared()
	secrets := p.existingSecrets(j)
	if w := j.workflow(); w != nil && w.IgnoresToken {
		secrets = slices.DeleteFunc(secrets, func(name string) bool { return strings.EqualFold(name, credential.ForgeTokenName) })
	}
	return !j.SkipsAllSteps() && (j.Environment() != "" || j.IsTrigger() || p.mayPublishWith(b, j, secrets, nodes))
}

// mayPublishOlder reports whether an inherited job may replace files that its commit lacks. In an environment, the commit
// must contain all current deployments. Elsewhere there is no record, so it must be the head of the default branch.
func (tx *txn) mayPublishOlder(j *Job) bool {
	if !j.isInherited() {
		return false
	}

	b := tx.buildOf(j)
	if !tx.policy().publishesInherited(b, j, tx.withPools(tx.Nodes())) || tx.rollbackOf(j) != nil {
		return false
	}

	if c, ok := tx.findConflict(j); ok && c.env.RequireRollback { // refuseOlder ends it
		return false
	}

	sha := b.Commit.SHA
	if b.Source != nil { // the job may check out the commit of its run
		sha = b.Source.SHA
	} else if env, ok := tx.policy().environment(j.Repo, j.Environment()); ok {
		return slices.ContainsFunc(env.active(), func(d *Deployment) bool { return d.SHA != sha && !b.History.hasAncestor(d.SHA) })
	}

	base := b.Commit
	base.Ref = tx.defaultRef(base.Repo)
	head, known := tx.branchOf(&base).plan("")
	return known && head.SHA != sha
}

// ensureApproval makes a job manual unless it requires an approval already. It then also blocks the commit, because it may be
// a test that has failed on the default branch.
func (j *Job) ensureApproval() {
	if !j.RequiresApproval() {
		j.Spec = new(*j.Spec)
		j.Spec.When.Manual = true
		j.Spec.Blocking = true
	}
}

// holdIfInherited holds a queued job if its environment has since got a deployment that the job's commit lacks. A job that
// is between two attempts ends instead, because it may have changed the environment, and a hold would hide that.
func (tx *txn) holdIfInherited(j *Job) (changed bool) {
	if j.Status != Queued || j.Kind != KindRun || tx.buildOf(j).Source != nil || !tx.mayPublishOlder(j) {
		return false
	}

	if len(j.runAttempts()) == 0 {
		j.QueuedAt = time.Time{}
		tx.dirtyBuilds = append(tx.dirtyBuilds, j.ID.Build)
		tx.holdForApproval(j)
		return true
	}

	message := fmt.Sprintf("%sthis branch has not changed the job's files, and lacks a commit that %s has got since; "+
		"to deploy them anyway, run `narwhal retry %s` and approve the job", notDeployed, j.Environment(), j.ID)
	tx.endJob(j, Outcome{Status: Errored, Cause: CauseDenied, Message: message})
	return true
}
