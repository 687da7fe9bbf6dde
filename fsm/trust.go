package fsm

// This file decides the trust level of a build. No other rule reads Commit.Fork.

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// TrustLevel classifies the origin of a build's code.
type TrustLevel string

// The trust levels, from highest to lowest.
const (
	// TrustProtected is a verified commit of one of the repository's protected refs.
	TrustProtected TrustLevel = "protected"
	// TrustRepository is any other commit of a user who can push or start builds. That includes `narwhal push`.
	TrustRepository TrustLevel = "repository"
	// TrustFork is a pull request from a fork, or one whose commit is on no branch of the repository. It is also the
	// comment or issue of a user without write access, and a workflow_run that follows such a build.
	TrustFork TrustLevel = "fork"
)

// ProtectedRefsSetting is the name of the setting that lists a repository's protected refs, separated by commas.
const ProtectedRefsSetting = "protected-refs"

// policy reads the rules of repositories, from a State or from a txn.
type policy struct {
	repos    *radix.Node[*Repo]
	secrets  *radix.Node[*Secret]
	settings *radix.Node[*Setting]
	version  uint

	workerTokens *radix.Node[*WorkerToken]
}

func (s *State) policy() policy {
	return policy{s.repos.Root(), s.secrets.Root(), s.settings.Root(), s.version, s.workerTokens.Root()}
}

func (tx *txn) policy() policy {
	return policy{tx.repos.Root(), tx.secrets.Root(), tx.settings.Root(), tx.version, tx.workerTokens.Root()}
}

// Trust returns the trust level of a build under the current settings. A build is not TrustProtected until it is
// planned.
func (s *State) Trust(b *Build) TrustLevel { return s.policy().trust(b) }

func (p policy) trust(b *Build) TrustLevel {
	c := &b.Commit
	switch {
	case b.FromFork():
		return TrustFork
	// Apply must agree with nodes that lack this result.
	case b.Verification == OnBranch && p.version < stateversion.Outcomes:
		return TrustFork
	case c.Event != EventPullRequest && p.whyUnverified(b) == "" && matchRef(p.protectedRefs(c.Repo), c.Ref):
		return TrustProtected
	}
	return TrustRepository
}

// FromFork reports whether b has the trust level of a fork under any settings. It is for callers that have no state.
func (b *Build) FromFork() bool { return b.Commit.fromFork() || b.onNoBranch() }

// fromFork reports whether the request has declared the commit to be a fork's. That claim only lowers the trust level.
func (c *Commit) fromFork() bool { return c.Fork }

// admitSender gives the event of a user without write access the trust level of a fork. Its jobs may check out that
// user's code, so the setting for forks applies too.
func (tx *txn) admitSender(c *Commit) error {
	if kind, _ := activity.KindOf(c.Event); !kind.Public || c.Activity.Writer {
		return nil
	}
	c.Fork = true
	if setting, ok := tx.setting(c.Repo, BuildForksSetting); !ok || setting.Value != "true" && setting.Value != ApproveForks {
		return fmt.Errorf("%w: %s, and the setting %s is off", activity.ErrIgnored, c.whyLowered(), BuildForksSetting)
	}
	return nil
}

// onNoBranch reports whether b is of a pull request whose commit was looked up, but not found on a branch.
func (b *Build) onNoBranch() bool {
	return b.Commit.Event == EventPullRequest && (b.Verification == NotOnRef || b.Verification == RemoteFailed)
}

// isFork reports whether b has the level TrustFork. Apply depends on it, so log entries of earlier state versions use
// the request's claim alone, as they did then.
func (p policy) isFork(b *Build) bool {
	return b.Commit.fromFork() || p.version >= stateversion.Outcomes && b.onNoBranch()
}

// outranks reports whether l is a higher level than other.
func (l TrustLevel) outranks(other TrustLevel) bool {
	return l != other && (l == TrustProtected || other == TrustFork)
}

// explainTrust returns the reason for the trust level of b.
func (p policy) explainTrust(b *Build) string {
	c := &b.Commit
	switch level := p.trust(b); {
	case c.whyLowered() != "":
		return c.whyLowered()
	case c.fromFork():
		return "the pull request is from a fork"
	case b.Verification == RemoteFailed:
		return "the remote did not respond when the commit was verified"
	case b.onNoBranch():
		return fmt.Sprintf("commit %.12s is on no branch of the repository", c.SHA)
	case level == TrustFork:
		return p.whyUnverified(b)
	case level == TrustProtected:
		return fmt.Sprintf("the remote confirms commit %.12s for the protected ref %s", c.SHA, c.Ref)
	case c.Event == EventPullRequest:
		return "the pull request is from a branch of the repository"
	case p.fromRecordedURL(c) && !matchRef(p.protectedRefs(c.Repo), c.Ref):
		return c.Ref + " is not a protected ref"
	case p.fromRecordedURL(c) && b.Verification == "" && b.Jobs == 1:
		return "the commit has not been verified yet"
	}
	return p.whyUnverified(b)
}

// ProtectedRefs returns the patterns of a repository's protected refs: those of its setting, or else its default
// branch.
func (s *State) ProtectedRefs(repo string) []string { return s.policy().protectedRefs(repo) }

func (p policy) protectedRefs(repo string) []string { return p.protectedRefsFor(repo, repo) }

// protectedRefsFor is protectedRefs without the settings that admins of a narrower scope than owner have stored.
func (p policy) protectedRefsFor(repo, owner string) []string {
	for _, scope := range SecretScopes(repo) {
		if setting, ok := p.settings.Get(nameKey(scope, ProtectedRefsSetting)); ok && setting.binds(owner) {
			return strings.Split(setting.Value, ",")
		}
	}
	if setting, ok := p.settings.Get(nameKey(repo, settingDefaultBranch)); ok && setting.binds(owner) {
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
	case c.whyLowered() != "":
		return c.whyLowered()
	case c.fromFork():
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
	if tx.version >= stateversion.Trust && r.AddedBy != "" && branch != "" {
		r.ProtectedBranch = branch
	}
}
