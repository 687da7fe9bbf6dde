package fsm

// This file keeps path filters from seeing the commits that jobs have pushed with a skip marker, such as a new version
// number. Otherwise a job that changes a file of its own filter would run again for every later push.

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// maxSkippedPushes limits jobPushes.Skipped.
const maxSkippedPushes = 8

// jobPushes has the recent facts from which such pushes follow. A job's report and its push arrive in either order, and
// their builds may be archived before the next push.
type jobPushes struct {
	Created []string      `json:"created,omitempty"` // the commits that the branch's jobs have reported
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
