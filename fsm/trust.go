package fsm

// This file decides which builds may use restricted secrets and environments.

import (
	"fmt"
	"slices"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// TrustLevel classifies the origin of a build's code.
type TrustLevel string

// The trust levels, from highest to lowest.
const (
	// TrustProtected is a verified commit of one of the repository's protected refs.
	TrustProtected TrustLevel = "protected"
	// TrustRepository is any other commit of a user who can push or start builds. That includes `narwhal push`.
	TrustRepository TrustLevel = "repository"
	// TrustFork is a pull request from a fork, or a pull request whose verification has failed.
	TrustFork TrustLevel = "fork"
)

// ProtectedRefsSetting is the name of the setting that lists a repository's protected refs, separated by commas.
const ProtectedRefsSetting = "protected-refs"

// policy reads the rules of repositories, from a State or from a txn.
type policy struct {
	repos    *iradix.Node[*Repo]
	secrets  *iradix.Node[*Secret]
	settings *iradix.Node[*Setting]
	version  uint
}

func (s *State) policy() policy {
	return policy{s.repos.Root(), s.secrets.Root(), s.settings.Root(), s.version}
}

func (tx *txn) policy() policy {
	return policy{tx.repos.Root(), tx.secrets.Root(), tx.settings.Root(), tx.version}
}

// Trust returns the trust level of a build under the current settings. A build is not TrustProtected until it is
// planned.
func (s *State) Trust(b *Build) TrustLevel { return s.policy().trust(b) }

func (p policy) trust(b *Build) TrustLevel {
	c := &b.Commit
	switch {
	case c.Fork, c.Event == EventPullRequest && b.Verification != "" && b.Verification != Verified:
		return TrustFork
	case c.Event != EventPullRequest && p.whyUnverified(b) == "" && matchRef(p.protectedRefs(c.Repo), c.Ref):
		return TrustProtected
	}
	return TrustRepository
}

// ProtectedRefs returns the patterns of a repository's protected refs: those of its setting, or else its default
// branch.
func (s *State) ProtectedRefs(repo string) []string { return s.policy().protectedRefs(repo) }

func (p policy) protectedRefs(repo string) []string {
	for _, scope := range SecretScopes(repo) {
		if setting, ok := p.settings.Get(nameKey(scope, ProtectedRefsSetting)); ok {
			return strings.Split(setting.Value, ",")
		}
	}
	if setting, ok := p.settings.Get(nameKey(repo, settingDefaultBranch)); ok {
		return []string{branchPrefix + setting.Value}
	}
	if r, ok := p.repos.Get(nameKey(repo)); ok && r.ProtectedBranch != "" {
		return []string{branchPrefix + r.ProtectedBranch}
	}
	return nil
}

// fromRecordedURL reports whether c is fetched from a URL that an admin has recorded for its repository.
func (p policy) fromRecordedURL(c *Commit) bool {
	r, ok := p.repos.Get(nameKey(c.Repo))
	return ok && r.AddedBy != "" && c.Bundle == "" && c.CloneURL != "" && c.CloneURL == r.CloneURL
}

// whyUnverified returns the reason why no restriction admits a build, or "" if its commit is verified.
func (p policy) whyUnverified(b *Build) string {
	c := &b.Commit
	r, known := p.repos.Get(nameKey(c.Repo))
	switch {
	case c.Fork:
		return "this build is of a pull request from a fork"
	case c.Bundle != "":
		return "this build is from `narwhal push`, so its commit is not verified with the remote"
	case !known || r.AddedBy == "":
		return "no admin has confirmed the clone URL of " + c.Repo + "; add it with `narwhal repo add`, then retry the build"
	case !p.fromRecordedURL(c):
		return "this build's commit is not from the repository's current clone URL; retry the whole build"
	case b.Verification == Verified:
		return ""
	case b.Verification == RemoteFailed:
		return "the remote did not respond when the commit was verified; retry the whole build"
	case b.Verification == "":
		return "this build was planned without verifying its commit; retry the whole build"
	case !c.eventMatchesRef():
		return fmt.Sprintf("this build claims the event %s, which does not occur for %s", c.Event, c.Ref)
	case c.Event == EventPullRequest:
		return fmt.Sprintf("commit %.12s is not both on %s and on a branch of the repository", c.SHA, c.Ref)
	}
	return fmt.Sprintf("commit %.12s is not on %s at the remote", c.SHA, c.Ref)
}

// refsOf returns the patterns of r for a repository, with ProtectedRefs replaced.
func (p policy) refsOf(r *Restriction, repo string) []string {
	if i := slices.Index(r.Refs, ProtectedRefs); i >= 0 {
		return slices.Concat(r.Refs[:i], p.protectedRefs(repo), r.Refs[i+1:])
	}
	return r.Refs
}

func (p policy) admitsRef(r *Restriction, repo, ref string) bool {
	if len(r.Refs) == 0 {
		return !strings.HasPrefix(ref, mergeQueuePrefix)
	}
	return matchRef(p.refsOf(r, repo), ref)
}

func (r *Restriction) admitsEvent(e Event) bool {
	return len(r.Events) == 0 || slices.Contains(r.Events, e)
}

// whyRefused returns the rest of a sentence about a secret or an environment whose restriction refuses a build, such
// as "is restricted to …". It returns "" if r admits the build. r may be nil.
func (p policy) whyRefused(r *Restriction, b *Build) string {
	if !r.Restricts() {
		return ""
	}
	c := &b.Commit
	var reason string
	switch unverified, refOK := p.whyUnverified(b), p.admitsRef(r, c.Repo, c.Ref); {
	case len(r.Refs) > 0 && len(p.refsOf(r, c.Repo)) == 0:
		reason = "the repository has no protected refs; set them with `narwhal config set " + ProtectedRefsSetting + "`"
	case !refOK && strings.HasPrefix(c.Ref, mergeQueuePrefix):
		reason = "this build is of a merge queue, which can contain code from forks"
	case !refOK:
		reason = "this build is of " + c.Ref
	case unverified != "":
		reason = unverified
	case r.admitsEvent(b.TrustedEvent()):
		return ""
	case b.CountsAsManual:
		reason = fmt.Sprintf("this build counts as manual, because a user or a request chose its commit, inputs or time, "+
			"and not a %s event", c.Event)
	default:
		reason = "this build's event is " + string(c.Event)
	}
	rule := Restriction{Refs: r.Refs, Events: r.Events}
	if refs := p.refsOf(r, c.Repo); len(refs) > 0 {
		rule.Refs = refs
	}
	return "is restricted to " + rule.String() + ", but " + reason
}

// restrictions returns the restrictions of all secrets, environments and capabilities that apply to a repository.
func (p policy) restrictions(repo string) (all []*Restriction) {
	if p.restrictsCapabilities(repo) {
		all = append(all, protectedOnly)
	}
	for _, scope := range SecretScopes(repo) {
		each(p.secrets, nameKey(scope, ""), func(s *Secret) {
			if s.Restriction.Restricts() {
				all = append(all, s.Restriction)
			}
		})
	}
	if r, ok := p.repos.Get(nameKey(repo)); ok {
		for _, e := range r.Environments {
			if e.Restriction.Restricts() {
				all = append(all, e.Restriction)
			}
		}
	}
	return all
}

// pinCloneURL makes all builds of a repository use its current URL, as AddRepo does. Otherwise a webhook or a broker
// message could name another remote, which would confirm any commit.
func (tx *txn) pinCloneURL(repo, by string) {
	if old, ok := tx.repos.Get(nameKey(repo)); ok && old.AddedBy == "" && old.CloneURL != "" && by != "" {
		r := *old
		r.AddedBy = by
		tx.protectBranch(&r, r.DefaultBranch)
		tx.putRepo(&r)
		tx.audit(AuditEvent{Did: AuditRepoURLSet, By: by, On: r.CloneURL, Repo: repo})
	}
}

// protectBranch sets r.ProtectedBranch, unless branch is empty.
func (tx *txn) protectBranch(r *Repo, branch string) {
	if tx.version >= sinceTrust && r.AddedBy != "" && branch != "" {
		r.ProtectedBranch = branch
	}
}

// migrateProtectedBranches protects the default branch of each added repository. The version must already be raised.
func (tx *txn) migrateProtectedBranches() {
	for _, old := range collect(tx.repos, nil) {
		r := *old
		tx.protectBranch(&r, r.DefaultBranch)
		tx.putRepo(&r)
	}
}
