package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// applyRepoCommand applies AddRepo, ChangeRepo, ObserveRepo, RenameRepo or RemoveRepo.
func (tx *txn) applyRepoCommand(c *Command) error {
	switch {
	case tx.version < stateversion.Repos:
		return fmt.Errorf("%w: upgrade all nodes before you manage repositories", ErrVersionTooNew)
	case c.AddRepo != nil:
		return tx.addRepo(c.AddRepo)
	case c.ChangeRepo != nil:
		return tx.changeRepo(c.ChangeRepo)
	case c.RenameRepo != nil:
		return tx.renameRepo(c.RenameRepo)
	case c.RemoveRepo != nil:
		return tx.removeRepo(c.RemoveRepo)
	}
	tx.observeRepo(c.ObserveRepo)
	return nil
}

func (tx *txn) putRepo(r *Repo) {
	tx.repos.Insert(nameKey(r.Name), r)
}

// repoIDsPerEpoch gives each restore its own range of IDs, because the lost entries may have used any that follow
// lastRepo. An epoch is a Unix time, so the IDs stay below 2^53, and are exact as JSON numbers.
const repoIDsPerEpoch = 1_000_000

// repoOrNew returns a copy of a repository, or a new repository with the next ID. The caller must store it.
func (tx *txn) repoOrNew(name string, at time.Time) Repo {
	if r, ok := tx.repos.Get(nameKey(name)); ok {
		return *r
	}

	if tx.version >= stateversion.SafeDefaults && tx.wasRestored() {
		tx.lastRepo = max(tx.lastRepo, RepoID(tx.epoch)*repoIDsPerEpoch)
	}
	tx.lastRepo++
	return Repo{ID: tx.lastRepo, Name: name, CreatedAt: at, SkipsUnsupported: tx.version >= stateversion.SafeDefaults}
}

// findRepo returns the first repository, by name, for which match returns true, or nil.
func (tx *txn) findRepo(match func(*Repo) bool) *Repo {
	it := tx.repos.Root().Iterator()
	for _, r, ok := it.Next(); ok; _, r, ok = it.Next() {
		if match(r) {
			return r
		}
	}
	return nil
}

// collect returns the values under a prefix, so that the caller can modify the tree while it visits them.
func collect[T any](tree *radix.Txn[T], prefix []byte) (all []T) {
	each(tree.Root(), prefix, func(v T) { all = append(all, v) })
	return all
}

func (tx *txn) buildsOfRepo(name string) []*Build {
	return slices.DeleteFunc(collect(&tx.builds, nil), func(b *Build) bool { return b.Commit.Repo != name })
}

// checkRepoName rejects a name that cannot be stored, or that a repository other than except has in any spelling.
func (tx *txn) checkRepoName(name, except string) error {
	if name == "" || strings.ContainsAny(name, "\x00*") {
		return fmt.Errorf("%w: a repository requires a name such as acme/api", ErrInvalid)
	}
	same := sameRepoName
	if tx.version < stateversion.Outcomes {
		same = strings.EqualFold
	}
	if r := tx.findRepo(func(r *Repo) bool { return r.Name != except && same(r.Name, name) }); r != nil {
		return fmt.Errorf("%w: %s", ErrRepoExists, r.Name)
	}
	return nil
}

func (tx *txn) addRepo(c *AddRepo) error {
	if c.CloneURL == "" || c.By == "" {
		return fmt.Errorf("%w: a repository requires a clone URL and a user", ErrInvalid)
	}
	if r, ok := tx.repos.Get(nameKey(c.Name)); ok && r.AddedBy != "" {
		return fmt.Errorf("%w: %s", ErrRepoExists, r.Name)
	}
	if err := tx.checkRepoName(c.Name, c.Name); err != nil {
		return err
	}
	if err := tx.changeSettings(&ChangeSettings{Repo: c.Name, Set: c.Settings, By: c.By}); err != nil {
		return err
	}
	tx.claimName(c.Name, c.By)
	r := tx.repoOrNew(c.Name, tx.now)
	tx.setCloneURL(&r, c.CloneURL, c.Settings)
	r.AddedBy, r.Forge, r.DefaultBranch = c.By, cmp.Or(r.Forge, c.Forge), cmp.Or(c.DefaultBranch, r.DefaultBranch)
	tx.protectBranch(&r, r.DefaultBranch)
	tx.storeLink(&r, c.Link)
	tx.updateRepo(&r)
	tx.audit(AuditEvent{Did: AuditRepoAdded, By: c.By, On: c.CloneURL, Repo: c.Name})
	return nil
}

func (tx *txn) changeRepo(c *ChangeRepo) error {
	old, ok := tx.repos.Get(nameKey(c.Name))
	if !ok {
		return ErrUnknownRepo
	}
	if err := tx.changeSettings(&ChangeSettings{Repo: c.Name, Set: c.Set, Unset: c.Unset, By: c.By}); err != nil {
		return err
	}
	r := *old
	if c.CloneURL != "" && (c.CloneURL != r.CloneURL || r.AddedBy == "" || r.Replaced) {
		tx.setCloneURL(&r, c.CloneURL, c.Set)
		r.AddedBy = cmp.Or(r.AddedBy, c.By)
		tx.audit(AuditEvent{Did: AuditRepoURLSet, By: c.By, On: c.CloneURL, Repo: c.Name})
	}
	tx.setLink(&r, c.Link, c.By)
	if c.DefaultBranch != "" { // the remote can be read
		r.DefaultBranch, r.PollError, r.PollFailedAt = c.DefaultBranch, "", time.Time{}
	}
	tx.protectBranch(&r, c.DefaultBranch)
	tx.updateRepo(&r)
	return nil
}

// setCloneURL changes the URL of r and of its remote. If the URL is on another server, it deletes the clone
// credentials, unless they are among the settings that the same command sets.
func (tx *txn) setCloneURL(r *Repo, cloneURL string, set []SettingValue) {
	replaced := slices.ContainsFunc(set, func(v SettingValue) bool { return v.Name == settingCloneCredentials })
	if server(r.CloneURL) != server(cloneURL) && !replaced {
		if _, existed := tx.settings.Delete(nameKey(r.Name, settingCloneCredentials)); existed {
			tx.audit(AuditEvent{Did: AuditSettingUnset, On: settingCloneCredentials, Repo: r.Name})
		}
	}
	if r.Host() != hostname(cloneURL) {
		r.Forge = ""
	}
	if r.CloneURL != cloneURL || r.Replaced { // a new link or the next webhook supplies the ID
		tx.resetForgeID(r)
		r.CloneURL, r.PollError, r.PollFailedAt, r.Link = cloneURL, "", time.Time{}, nil
	}
	if old, ok := tx.remotes.Get(nameKey(r.Name)); ok {
		remote := *old
		remote.CloneURL, remote.Forge = cloneURL, r.Forge
		tx.remotes.Insert(nameKey(r.Name), &remote)
	}
}

// updateRepo stores a repository whose default branch may have changed.
func (tx *txn) updateRepo(r *Repo) {
	tx.putRepo(r)
	tx.dropFormerDefaultSchedules(r.Name)
}

// dropFormerDefaultSchedules deletes the schedules that name no branch and are on a branch that is no longer the
// default. The next build of the new default branch defines its own.
func (tx *txn) dropFormerDefaultSchedules(repo string) {
	r, ok := tx.repos.Get(nameKey(repo))
	if !ok {
		return
	}
	branch := r.DefaultBranch
	if setting, ok := tx.settings.Get(nameKey(repo, settingDefaultBranch)); ok {
		branch = setting.Value
	}
	for _, s := range collect(&tx.schedules, nameKey(repo, "")) {
		if s.Spec.OnDefault && branch != "" && s.Branch != branch {
			tx.schedules.Delete(scheduleKey(s.Repo, s.Branch, &s.Spec))
			tx.audit(AuditEvent{Did: AuditSchedulesDropped, On: s.Branch, Repo: repo})
		}
	}
}

func (tx *txn) observeRepo(c *ObserveRepo) {
	old, ok := tx.repos.Get(nameKey(c.Name))
	if !ok || old.CloneURL != c.CloneURL {
		return
	}
	r := *old
	if c.ForgeID != "" && tx.version >= stateversion.SafeDefaults {
		tx.observeForgeID(&r, c.ForgeID)
		tx.putRepo(&r)
		return
	}
	if c.PullRequests != nil && tx.version >= stateversion.SafeDefaults {
		r.PullRequests = c.PullRequests
		tx.putRepo(&r)
		return
	}
	if c.Delivered {
		r.AwaitsWebhook = false
		tx.putRepo(&r)
		return
	}
	r.DefaultBranch, r.PollError = cmp.Or(c.DefaultBranch, r.DefaultBranch), c.PollError
	tx.protectBranch(&r, c.DefaultBranch)
	switch {
	case c.PollError == "":
		r.PollFailedAt = time.Time{}
	case old.PollError == "":
		r.PollFailedAt = tx.now
	}
	tx.updateRepo(&r)
}

func (tx *txn) removeRepo(c *RemoveRepo) error {
	r, ok := tx.repos.Get(nameKey(c.Name))
	if !ok {
		return ErrUnknownRepo
	}
	for _, j := range collect(&tx.placed, nil) {
		if j.Repo == r.Name {
			return fmt.Errorf("%w: build %d", ErrRepoBusy, j.ID.Build)
		}
	}
	if j := tx.awaitingDownstream(r.Name); j != nil {
		return fmt.Errorf("%w: build %d", ErrRepoBusy, j.ID.Build)
	}
	for _, b := range tx.buildsOfRepo(r.Name) {
		tx.stopBuild(b, c.By, 0) // ends it, because no job is placed, and replaces its pending commit status
	}
	for _, b := range tx.buildsOfRepo(r.Name) {
		for seq := range b.Jobs {
			tx.jobs.Delete(JobID{Build: b.ID, Seq: seq}.key())
		}
		tx.unindexBuild(b)
		tx.deleteBuild(b)
		tx.deleteTimeline(b.ID)
	}
	tx.renameArchived(r, &Repo{})
	prefix := nameKey(r.Name, "")
	tx.headCount -= len(collect(&tx.heads, prefix))
	tx.deleteCaches(r.Name)
	deleteAll(&tx.results, prefix)
	deleteAll(&tx.commitRecords, seqKey(uint64(r.ID)))
	deleteAll(&tx.branchRecords, seqKey(uint64(r.ID)))
	deleteAll(&tx.heads, prefix)
	deleteAll(&tx.secrets, prefix)
	deleteAll(&tx.settings, prefix)
	deleteAll(&tx.schedules, prefix)
	if _, existed := tx.remotes.Delete(nameKey(r.Name)); existed {
		tx.remoteCount--
	}
	tx.repos.Delete(nameKey(r.Name))
	tx.forgetFormerName(r.Name)
	tx.endGrants(r.Name, c.By)
	tx.audit(AuditEvent{Did: AuditRepoRemoved, By: c.By, On: r.CloneURL, Repo: r.Name})
	return nil
}

// forgetFormerName keeps late commands for a removed repository from reaching another one that once had its name.
func (tx *txn) forgetFormerName(name string) {
	for _, old := range collect(&tx.repos, nil) {
		if i := slices.Index(old.FormerNames, name); i >= 0 {
			r := *old
			r.FormerNames = slices.Concat(old.FormerNames[:i], old.FormerNames[i+1:])
			tx.putRepo(&r)
		}
	}
}

// deleteAll deletes the keys under a prefix. It avoids Txn.DeletePrefix, which miscounts the size of a tree that the
// same transaction has modified.
func deleteAll[T any](tree *radix.Txn[T], prefix []byte) {
	var keys [][]byte
	it := tree.Root().Iterator()
	it.SeekPrefix(prefix)
	for key, _, ok := it.Next(); ok; key, _, ok = it.Next() {
		keys = append(keys, key)
	}
	for _, key := range keys {
		tree.Delete(key)
	}
}

// unindexBuild reverses indexBuild. The caller must do so for all builds with the same key.
func (tx *txn) unindexBuild(b *Build) {
	tx.keys.Delete([]byte(b.Key))
	tx.pushes.Delete(pushKey(b))
	tx.live.Delete(b.ID.key())
	if b.Status.Terminal() {
		tx.endedCount--
	}
}
