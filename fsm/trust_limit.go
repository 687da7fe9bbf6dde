package fsm

// This file applies restrictions to builds. The word "protected" in a restriction means what the restriction's owner
// has accepted, so the admin of a narrower scope cannot widen it.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// limit is a restriction, and the scope whose admins have imposed it: a repository, a group, or "" for the cluster.
type limit struct {
	*Restriction // may be nil
	owner        string
}

// protectedOnly admits only protected refs.
var protectedOnly = &Restriction{Refs: []string{ProtectedRefs}}

func (s *Secret) limit() limit { return limit{s.Restriction, s.Repo} }

// isNarrower reports whether scope a is inside scope b, and not equal to it. Both must contain the same repository.
func isNarrower(a, b string) bool { return a != b && slices.Contains(SecretScopes(a), b) }

func widerScope(a, b string) string {
	if isNarrower(a, b) {
		return b
	}
	return a
}

func describeScope(scope string) string {
	if scope == "" {
		return "the cluster"
	}
	return scope
}

// limits returns the limits of all secrets, environments and capabilities that apply to a repository.
func (p policy) limits(repo string) (all []limit) {
	if p.issuesTokens() { // a cloud can restrict access to the identity of a protected ref
		all = append(all, limit{protectedOnly, repo})
	}
	if p.restrictsCapabilities(repo) || p.restrictsToken(repo) {
		all = append(all, capabilityLimit)
	}
	for _, scope := range SecretScopes(repo) {
		each(p.secrets, nameKey(scope, ""), func(s *Secret) {
			if s.Restriction.Restricts() {
				all = append(all, s.limit())
			}
		})
	}
	if r, ok := p.repos.Get(nameKey(repo)); ok {
		for _, e := range r.Environments {
			switch {
			case e.Restriction.Restricts():
				all = append(all, limit{e.Restriction, repo})
			// An approver vouches for the commit, not for a cache.
			case len(e.Approvers) > 0 && p.version >= stateversion.Outcomes:
				all = append(all, limit{protectedOnly, repo})
			}
		}
	}
	return all
}

// limitsWithTriggers returns limits, and the limits on the triggers that a repository's builds may send.
func (p policy) limitsWithTriggers(repo string) []limit {
	return slices.Concat(p.limits(repo), p.triggerLimits(repo))
}

// LimitOwner returns the widest scope that restricts a secret, a capability or the triggers of a repository to some refs
// or events. It returns repo if no wider scope does. Only an admin of the result may change the code that those refs
// stand for.
func (s *State) LimitOwner(repo string) string { return s.policy().limitOwner(repo) }

// LimitOwnerAfterRemoval is LimitOwner without the grants that would end if the repository were removed.
func (s *State) LimitOwnerAfterRemoval(repo string) string {
	tx := begin(s, s.Index()) // never committed
	tx.endGrants(repo, "")
	return tx.policy().limitOwner(repo)
}

func (p policy) limitOwner(repo string) string {
	owner := repo
	for _, l := range p.limitsWithTriggers(repo) {
		owner = widerScope(owner, l.owner)
	}
	return owner
}

// refsOf returns the patterns of l for a repository, with ProtectedRefs replaced.
func (p policy) refsOf(l limit, repo string) []string {
	if i := slices.Index(l.Refs, ProtectedRefs); i >= 0 {
		return slices.Concat(l.Refs[:i], p.protectedRefsFor(repo, l.owner), l.Refs[i+1:])
	}
	return l.Refs
}

// admitsRef reports whether l admits a ref. A protected ref must be protected for both l's owner and the repository.
func (p policy) admitsRef(l limit, repo, ref string) bool {
	return p.mayAdmitRef(l, repo, ref) && p.mayAdmitRef(limit{l.Restriction, repo}, repo, ref)
}

// mayAdmitRef reports whether l's owner admits a ref. The admin of a narrower scope can remove such a ref, but can add
// it again at any time, so the rules that guard its builds and caches must apply meanwhile.
func (p policy) mayAdmitRef(l limit, repo, ref string) bool {
	if len(l.Refs) == 0 {
		return !strings.HasPrefix(ref, mergeQueuePrefix)
	}
	return matchRef(p.refsOf(l, repo), ref)
}

// trustsRef reports whether l's owner admits or protects a ref.
func (p policy) trustsRef(l limit, repo, ref string) bool {
	return p.mayAdmitRef(l, repo, ref) || p.protectsFor(l, repo, ref)
}

// excludedCause returns a ref whose run has led to b, and that l's owner neither admits nor protects, or "". Otherwise, the admin
// of a narrower scope could protect a branch, and its artifacts would reach l through the build that follows it.
func (p policy) excludedCause(l limit, b *Build) string {
	run := b.Commit.run()
	if p.version < stateversion.SafeDefaults || run == nil || !run.Protected {
		return ""
	}

	for _, ref := range append(slices.Clip(run.EarlierRefs), run.Ref) {
		if !p.trustsRef(l, b.Commit.Repo, ref) {
			return ref
		}
	}
	return ""
}

func (r *Restriction) admitsEvent(e Event) bool {
	return len(r.Events) == 0 || slices.Contains(r.Events, e)
}

// reservesRef reports whether a ref is protected, or listed by a limit.
func (p policy) reservesRef(repo, ref string) bool {
	lists := func(l limit) bool { return len(l.Refs) > 0 && p.mayAdmitRef(l, repo, ref) }
	return lists(limit{protectedOnly, repo}) || slices.ContainsFunc(p.limits(repo), lists)
}

// whyRefused returns the rest of a sentence about a secret or an environment whose limit refuses a build, such as "is
// restricted to …". It returns "" if l admits the build.
func (p policy) whyRefused(l limit, b *Build) string {
	if !l.Restricts() {
		return ""
	}
	c := &b.Commit
	refs := p.refsOf(l, c.Repo)
	if matchRef(refs, c.Ref) { // the repository may protect fewer refs
		refs = p.refsOf(limit{l.Restriction, c.Repo}, c.Repo)
	}
	var reason string
	switch unverified, refOK := p.whyUnverified(b), p.admitsRef(l, c.Repo, c.Ref); {
	case !refOK && len(l.Refs) > 0 && p.admitsRef(limit{l.Restriction, c.Repo}, c.Repo, c.Ref):
		reason = fmt.Sprintf("this build is of %s; only an admin of %s can make that a protected ref for this rule",
			c.Ref, describeScope(l.owner))
	case len(l.Refs) > 0 && len(refs) == 0:
		reason = "the repository has no protected refs; set them with `narwhal config set " + ProtectedRefsSetting + "`"
	case !refOK && strings.HasPrefix(c.Ref, mergeQueuePrefix):
		reason = "this build is of a merge queue, which can contain code from forks"
	case !refOK:
		reason = "this build is of " + c.Ref
	case unverified != "":
		reason = unverified
	case p.excludedCause(l, b) != "":
		reason = fmt.Sprintf("this build follows a run of %s; only an admin of %s can make that a protected ref for this rule",
			p.excludedCause(l, b), describeScope(l.owner))
	case l.admitsEvent(b.TrustedEvent()):
		return ""
	case b.CountsAsManual:
		reason = fmt.Sprintf("this build counts as manual, because a user or a request chose its commit, inputs or time, "+
			"and not a %s event", c.Event)
	default:
		reason = "this build's event is " + string(c.Event)
	}
	rule := Restriction{Refs: l.Refs, Events: l.Events}
	if len(refs) > 0 {
		rule.Refs = refs
	}
	return "is restricted to " + rule.String() + ", but " + reason
}
