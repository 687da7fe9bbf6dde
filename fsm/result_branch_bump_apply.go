package fsm

// This file keeps path filters from seeing the commits that jobs have pushed with a skip marker, such as a new version
// number. Otherwise a job that changes a file of its own filter would run again for every later push.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// maxSkippedPushes limits jobPushes.Skipped.
const maxSkippedPushes = 8

// maxCreatorSearch limits the builds of all repositories in which a push and the job of another ref find each other.
const maxCreatorSearch = 2000

// jobPushes has the recent facts from which such pushes follow. A job's report and its push arrive in either order, and
// their builds may be archived before the next push.
type jobPushes struct {
	Created []string      `json:"created,omitempty"` // the commits that jobs have reported for the branch
	Skipped []skippedPush `json:"skipped,omitempty"` // oldest first
}

// skippedPush is a push with a skip marker, or several consecutive ones of jobs.
type skippedPush struct {
	Before string   `json:"before"`
	At     position `json:"at"`
}

func (p jobPushes) isOfJob(push skippedPush) bool { return slices.Contains(p.Created, push.At.SHA) }

// advance returns the last commit of the skipped pushes of jobs that directly follow base and precede own, or else base.
func (p jobPushes) advance(base string, own position) string {
	for _, push := range p.Skipped {
		if base != "" && push.Before == base && push.At.precedes(own) && p.isOfJob(push) {
			base = push.At.SHA
		}
	}
	return base
}

// withSkipped returns the skipped pushes and a new one. It joins the consecutive ones of jobs, which a schedule can
// add without a limit.
func (p jobPushes) withSkipped(next skippedPush) (pushes []skippedPush) {
	for _, push := range append(slices.Clip(p.Skipped), next) {
		last := len(pushes) - 1
		if last >= 0 && pushes[last].At.SHA == push.Before && p.isOfJob(pushes[last]) && p.isOfJob(push) {
			pushes[last].At = push.At
		} else {
			pushes = append(pushes, push)
		}
	}
	return pushes[max(0, len(pushes)-maxSkippedPushes):]
}

// recordSkippedPush records a push whose plan has found a skip marker.
func (tx *txn) recordSkippedPush(b *Build) {
	if tx.version < stateversion.SafeDefaults || !b.isOfBranch() || !b.IsPush() {
		return
	}

	if u := tx.newBranchUpdate(b); len(u.Plans) > 0 {
		u.prepareChange()
		u.JobPushes.Skipped = u.JobPushes.withSkipped(skippedPush{b.Commit.Before, u.at})
		u.store()
	}
}

// recordCommits records the commits that a job has created.
func (u branchUpdate) recordCommits(j *Job) {
	if len(j.Commits) > 0 && len(u.Plans) > 0 {
		u.prepareChange()
		u.JobPushes.Created = withCommits(u.JobPushes.Created, j.Commits)
	}
}

// findCreator looks for a job of another ref, such as a tag, that has reported the commit of a skipped push.
func (tx *txn) findCreator(push *Build) {
	for _, b := range tx.recentBuilds(push.Commit.Repo) {
		each(tx.jobs.Root(), b.ID.key(), func(j *Job) { tx.recordCreator(push, j) })
	}
}

// findPushes is findCreator for a job that has ended after its push.
func (tx *txn) findPushes(j *Job) {
	if len(j.Commits) == 0 {
		return
	}

	for _, push := range tx.recentBuilds(j.Repo) {
		if plan, _ := tx.jobs.Get(JobID{Build: push.ID}.key()); plan.Cause == CauseSkipped {
			tx.recordCreator(push, j)
		}
	}
}

// recentBuilds returns the latest builds of a repository, newest first.
func (tx *txn) recentBuilds(repo string) (builds []*Build) {
	for id := tx.nextBuild; id > 0 && tx.nextBuild-id < maxCreatorSearch; id-- {
		if b, ok := tx.builds.Get(id.key()); ok && b.Commit.Repo == repo {
			builds = append(builds, b)
		}
	}
	return builds
}

// recordCreator adds the commits of j to the branch of push, if j has reported that push's commit for another ref.
func (tx *txn) recordCreator(push *Build, j *Job) {
	isReported := push.IsPush() && push.isOfBranch() && slices.Contains(j.Commits, push.Commit.SHA)
	if tx.version < stateversion.SafeDefaults || !isReported || tx.buildOf(j).Commit.Ref == push.Commit.Ref {
		return
	}

	if u := tx.newBranchUpdate(push); tx.trustsReport(j, &push.Commit) {
		u.recordCommits(j)
		u.store()
	}
}

// trustsReport reports whether j may claim the commit of a push. A job can report any commit. A less trusted one
// therefore counts only if it has the token that has made the push, with which it could change the branch anyway.
func (tx *txn) trustsReport(j *Job, push *Commit) bool {
	p, b := tx.policy(), tx.buildOf(j)
	_, isBot := p.botOf(b)

	switch level := p.trust(b); {
	case level == TrustFork:
		return false
	case level == TrustProtected || !matchRef(p.protectedRefs(push.Repo), push.Ref):
		return true
	case isBot:
		return false
	}

	var g grant.Grant
	if j.workflow() != nil {
		p.grantWorkflowSecrets(&g, b, j)
	} else {
		p.grantSecrets(&g, b, j)
	}
	tx.grantForgeToken(&g, b, j)

	if g.ForgeToken != nil {
		return tx.SentByApp(push) && g.ForgeToken.Permissions.Of("contents") == credential.Write
	}

	asked := j.Spec.Credentials.ForgePermissions()
	mayWrite := asked == nil || asked.Of("contents") == credential.Write
	isSender := push.TokenAccount != "" && strings.EqualFold(cmp.Or(push.PushedBy, push.Pusher), push.TokenAccount)
	return isSender && mayWrite && slices.ContainsFunc(grantedSecrets(&g), isForgeTokenName)
}
