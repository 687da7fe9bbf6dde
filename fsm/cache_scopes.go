package fsm

// This file keeps the caches that less trusted builds write away from more trusted builds.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// forkCachePrefix starts the cache scope of a build with the level TrustFork.
const forkCachePrefix = "pull/fork/"

// BuildCacheScopes is CacheScopes for a build. A commit that is not on its ref writes to the same
// scope as a bundle for that ref.
func (s *State) BuildCacheScopes(b *Build) []string {
	scopes := s.CacheScopes(b.Commit)
	if s.version >= stateversion.Outcomes && s.Trust(b) == TrustFork {
		scopes[0] = forkCachePrefix + b.Commit.Ref // builds of a higher level can have the same ref
		if b.Commit.followsRef() {                 // the events of all users have this ref
			scopes[0] = fmt.Sprintf("%s%d/%s", forkCachePrefix, b.ID, b.Commit.Ref)
		}
		return scopes
	}
	if manual := s.manualCacheScope(b); manual != "" {
		scopes = append([]string{manual}, scopes...)
	} else if b.RefState == RefOff || s.policy().barredFromRefCache(b) {
		scopes = append([]string{"bundle/" + b.Commit.Ref}, scopes...)
	}
	scopes = s.trustedCacheScopes(b, s.policy().guardedCacheScopes(b, scopes))

	if bot, ok := s.policy().botOf(b); ok {
		scopes = slices.Insert(scopes, 0, botCachePrefix+bot.login+"/"+scopes[0])
	}
	return scopes
}

// barredFromRefCache reports whether a build of a branch or tag must not write that ref's caches, because it has failed
// its verification, or lacks one in a repository where restrictions rely on it.
func (p policy) barredFromRefCache(b *Build) bool {
	c := &b.Commit
	r, ok := p.repos.Get(nameKey(c.Repo))
	if c.followsUnprotected() {
		return true
	}
	if !ok || r.AddedBy == "" || c.Event == EventPullRequest || c.Bundle != "" {
		return false
	}
	if b.Verification != "" {
		return b.Verification != Verified || !p.fromRecordedURL(c)
	}
	return len(p.limits(c.Repo)) > 0
}

// manualCacheScope returns the scope that b writes instead of its ref's, or "". That applies if a user chose the
// inputs, the commit or the time of a verified build, and a limit admits the ref or the ref can trigger others. A build
// with privileges gets a scope of its own, so that it does not restore caches from builds with other users' inputs.
func (s *State) manualCacheScope(b *Build) string {
	c, p := &b.Commit, s.policy()
	if !b.isChosen() || c.Event == EventPullRequest || p.whyUnverified(b) != "" {
		return ""
	}
	const prefix = "bundle/manual/" // saveCache limits the size of scopes that start with "bundle/"
	if _, privileged := s.buildPrivileges(b); privileged {
		return fmt.Sprintf("%s%d/%s", prefix, b.ID, c.Ref)
	}
	admitsRef := func(l limit) bool { return p.mayAdmitRef(l, c.Repo, c.Ref) }
	if slices.ContainsFunc(p.limits(c.Repo), admitsRef) || s.feedsTriggers(b) {
		return prefix + c.Ref
	}
	return ""
}

// isChosen reports whether a user can have chosen the inputs, the commit or the time of b.
func (b *Build) isChosen() bool {
	hasInputs := b.Commit.Event == EventManual && len(b.Inputs) > 0
	return b.CountsAsManual || b.RefState != RefCurrent || hasInputs || b.Commit.Activity != nil
}

// buildPrivileges returns the privileges of all jobs of b, because the artifacts and outputs of any job can reach the
// one that has them. A trigger of a protected build is a privilege too.
func (s *State) buildPrivileges(b *Build) (all []limit, privileged bool) {
	p := s.policy()
	if p.deploysProtectedBase(b) { // it runs on the workers of protected builds
		all = []limit{{protectedOnly, b.Commit.Repo}}
		privileged = true
	}

	limited, protected := len(p.limits(b.Commit.Repo)) > 0, p.trust(b) == TrustProtected
	if !limited && !protected {
		return all, privileged
	}
	for j := range s.Jobs(b.ID) {
		var limits []limit
		if limited {
			var has bool
			limits, has = p.privileges(b, j)
			privileged = privileged || has
		}
		if protected && j.declaresTrigger() && j.declared().Spec.Skip == "" {
			limits, privileged = append(limits, limit{protectedOnly, j.Repo}), true
		}
		for _, l := range limits {
			if !slices.Contains(all, l) {
				all = append(all, l)
			}
		}
	}
	return all, privileged
}

// trustedCacheScopes removes the scopes that builds with fewer privileges than b can write.
func (s *State) trustedCacheScopes(b *Build, scopes []string) []string {
	c, p := &b.Commit, s.policy()
	limits, privileged := s.buildPrivileges(b)
	if !privileged {
		return scopes
	}
	own, fallbacks := scopes[0], scopes[1:]
	listsRefs := func(l limit) bool { return len(l.Refs) > 0 }
	if len(limits) == 0 || !slices.ContainsFunc(limits, listsRefs) && s.hasJobWithApprovers(b) {
		// Any branch is admitted. The approvers review the commit, but cannot review a cache.
		reviewed := limit{protectedOnly, c.Repo}
		limits = append(limits, reviewed)
		if !p.writesCachesOf(reviewed, b) {
			own = fmt.Sprintf("bundle/approved/%d/%s", b.ID, c.Ref)
		}
	} else if b.OnBase { // the environments of the pull request's earlier builds may admit more
		own = fmt.Sprintf("bundle/merged/%d/%s", b.ID, c.Ref)
	} else if c.Event == EventPullRequest { // an unverified build can claim the same pull request
		own = "pull/verified/" + c.Ref
	}
	for _, l := range limits {
		fallbacks = slices.DeleteFunc(fallbacks, func(ref string) bool {
			return !strings.HasPrefix(ref, "refs/") || !p.admitsRef(l, c.Repo, ref)
		})
	}
	return append([]string{own}, fallbacks...)
}

// hasJobWithApprovers reports whether a job of b, or a job that it adds, needs an approver of its environment.
func (s *State) hasJobWithApprovers(b *Build) bool {
	for j := range s.Jobs(b.ID) {
		if j = j.declared(); j.Spec != nil && j.Spec.Skip == "" && s.policy().needsApprover(j) {
			return true
		}
	}
	return false
}

// writesCachesOf reports whether b writes the caches of a ref that l admits, whatever b's event is. A limit without
// refs counts only for tags and protected branches, because any developer can push the others.
func (p policy) writesCachesOf(l limit, b *Build) bool {
	c := &b.Commit
	if c.Event == EventPullRequest || p.whyUnverified(b) != "" {
		return false
	}
	return p.mayAdmitRef(l, c.Repo, c.Ref) && (len(l.Refs) > 0 || c.Tag() != "" || p.protectsFor(l, c.Repo, c.Ref))
}

// protectsFor reports whether l's owner counts a ref as protected.
func (p policy) protectsFor(l limit, repo, ref string) bool {
	return p.mayAdmitRef(limit{protectedOnly, l.owner}, repo, ref)
}

// guardedCacheScopes removes the refs from which b could copy a cache into one that builds with privileges restore. b
// may have no privileges itself, and the repository's admin can make any branch the default one.
func (p policy) guardedCacheScopes(b *Build, scopes []string) []string {
	repo, fallbacks := b.Commit.Repo, scopes[1:]
	for _, l := range p.limits(repo) {
		if p.version >= stateversion.Outcomes && p.writesCachesOf(l, b) {
			fallbacks = slices.DeleteFunc(fallbacks, func(ref string) bool {
				return !p.trustsRef(l, repo, ref)
			})
		}
	}
	return scopes[:1+len(fallbacks)]
}
