package fsm

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// raiseVersion enables the behavior of a newer state version, also for existing builds.
func (tx *txn) raiseVersion(c *RaiseVersion) {
	before := tx.version
	tx.version = max(before, c.Version)
	reaches := func(version uint) bool { return before < version && tx.version >= version }

	// The order of the released migrations is fixed, because one command can skip several versions.
	if reaches(stateversion.AwaitingApproval) || reaches(stateversion.Outcomes) {
		tx.eachLive(func(b *Build) bool {
			tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)
			return true
		})
	}
	if reaches(stateversion.Outcomes) {
		tx.addSkippedToChats()
		tx.recheckNeeds()
		tx.migrateLinks()
	}
	if reaches(stateversion.Repos) {
		tx.migrateRepos()
	}
	if reaches(stateversion.Trust) {
		tx.migrateProtectedBranches()
	}
	if reaches(stateversion.SafeDefaults) {
		tx.migrateResults(nil)
		tx.migrateServices()
		tx.migrateDeployments()
		tx.resizeQueued()
		tx.migrateGrants()
		tx.migrateUnsupported()
		tx.migrateRunNumbers()
		tx.setTime(tx.at)
		tx.recheckNeeds()
	}
}

// migrateRepos creates the repositories of the existing builds, remotes and schedules. The version must already be
// raised.
func (tx *txn) migrateRepos() {
	for _, b := range collect(&tx.builds, nil) {
		tx.recordRepo(b)
	}
	for _, s := range collect(&tx.schedules, nil) {
		tx.recordRepo(&Build{Commit: s.Commit, CreatedAt: tx.now})
	}
	for _, remote := range collect(&tx.remotes, nil) {
		r := tx.repoOrNew(remote.Repo, remote.PushedAt)
		if r.Forge == "" || remote.Forge != "" {
			r.CloneURL, r.Forge = remote.CloneURL, remote.Forge
		}
		tx.putRepo(&r)
	}
}

// migrateProtectedBranches protects the default branch of each added repository. The version must already be raised.
func (tx *txn) migrateProtectedBranches() {
	for _, old := range collect(&tx.repos, nil) {
		r := *old
		tx.protectBranch(&r, r.DefaultBranch)
		tx.putRepo(&r)
	}
}

// migrateDeployments sets StartsOnce for the deployments that have had an attempt. It ends those that are queued to
// repeat one, which the upgrade itself may have stopped.
func (tx *txn) migrateDeployments() {
	for _, listed := range slices.Concat(collect(&tx.placed, nil), collect(&tx.queued, nil)) {
		old, ok := tx.jobs.Get(listed.ID.key()) // ending an earlier job may have changed it
		if !ok || old.Status.Terminal() || len(old.runAttempts()) == 0 || !tx.policy().startsOnce(old) {
			continue
		}

		j := *old
		j.StartsOnce = true
		tx.putJob(&j)
		if j.Status != Queued || j.StartedAt.IsZero() {
			continue
		}

		a, _ := j.Current()
		o := Outcome{Status: a.Status, Cause: a.Cause, Message: a.Message, Steps: a.Steps}
		if a.Status == Canceled { // it was moved
			o.Status, o.Cause = Errored, CauseNodeLost
		}
		if ended := j; tx.refuseRerun(&ended, &o) {
			tx.endJob(&ended, o)
		}
	}
}

// addSkippedToChats makes the chats that get passed builds also get those in which nothing ran, which counted as
// passed before version 11.
func (tx *txn) addSkippedToChats() {
	for _, old := range collect(&tx.targets, []byte(WebhookTargetName(""))) {
		if old.Format != "" && !old.OnChange && old.selects(Passed) && !old.selects(Skipped) {
			next := *old
			next.On = append(slices.Clip(old.On), Skipped)
			tx.putTarget(&next)
		}
	}
}

// recheckNeeds applies a new state version's rules for dependencies to the jobs that are waiting.
// Jobs that are already queued or running continue.
func (tx *txn) recheckNeeds() {
	var waiting []JobID
	tx.eachLive(func(b *Build) bool {
		for _, j := range collect(&tx.jobs, b.ID.key())[1:] {
			waiting = append(waiting, j.ID)
		}
		return true
	})
	for _, id := range waiting {
		j, _ := tx.jobs.Get(id.key())
		if j.Status != Blocked && j.Status != Held {
			continue
		}
		next := *j
		switch r, o := checkNeeds(tx.jobs.Get, j, tx.version); {
		case r == unrunnable:
			tx.endJob(&next, o)
		case r == needsPending && j.Status == Held:
			tx.block(&next)
		}
	}
}

// migrateLinks sets AwaitsWebhook for each linked repository of which no delivery has left a trace: the forge's ID, a
// remote or a build.
func (tx *txn) migrateLinks() {
	delivered := make(map[string]bool)
	for _, b := range collect(&tx.builds, nil) {
		if b.Commit.Delivery != "" {
			delivered[b.Commit.Repo] = true
		}
	}
	for _, old := range collect(&tx.repos, nil) {
		if old.Link == nil {
			continue
		}
		r := *old
		_, hasRemote := tx.remotes.Get(nameKey(r.Name))
		r.AwaitsWebhook = r.ForgeID == "" && !hasRemote && !delivered[r.Name]
		tx.putRepo(&r)
		tx.addWebhookRemote(&r)
		tx.relistSilentRemote(&r)
	}
}

// silentWebhookAge is the time without a webhook after which catch-up skipped a remote before state version 11.
const silentWebhookAge = 30 * 24 * time.Hour

// relistSilentRemote makes the next listing of a remote that catch-up has skipped count as its first. Its unknown tags
// can be months old, so they must be recorded and not built.
func (tx *txn) relistSilentRemote(r *Repo) {
	old, ok := tx.remotes.Get(nameKey(r.Name))
	if !ok || !r.hasWebhook() || tx.isPolled(r.Name) || tx.now.Sub(old.PushedAt) < silentWebhookAge {
		return
	}
	remote := *old
	remote.Looked = false
	tx.remotes.Insert(nameKey(r.Name), &remote)
}
