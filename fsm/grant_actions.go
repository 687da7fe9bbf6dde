package fsm

// This file decides what a job may do with GitHub's API for runs: which builds it reads, and which it starts. Package
// internal/workflow/actionsapi serves the requests.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
)

// RunGrant returns what a job of b may do with the runs of other builds.
func (s *State) RunGrant(b *Build, j *Job) grant.Runs[*Build] {
	p := s.policy()
	g := grant.Runs[*Build]{
		NoRead:     p.actionsRefusal(b, j, credential.Read),
		NoDispatch: p.dispatchRefusal(b, j),
	}

	privileges, isPrivileged := s.buildPrivileges(b)
	guards := append(s.cacheGuards(b), privileges...)
	refusesChoices := isPrivileged || len(guards) > 0 && s.manualCacheScope(b) == ""
	needsReview := s.hasJobWithApprovers(b)
	g.WhyUntrusted = func(source *Build) string {
		switch run := b.Commit.run(); {
		case source.ID == b.ID, run != nil && BuildID(run.Build) == source.ID: // b has at most the level of that run
			return ""
		case needsReview && p.trust(source) != TrustProtected:
			return "it is not protected, and the approvers of this build cannot review its artifacts"
		case refusesChoices && source.followsChoice():
			return "a user's inputs, comment or choice of a commit can affect it, and a restriction depends on this build"
		}

		refusesRef := func(l limit) bool { return !p.admitsRef(l, j.Repo, source.Commit.Ref) }
		reason := p.whyLessTrusted(source, b, guards)
		if reason == "" && slices.ContainsFunc(privileges, refusesRef) {
			return "this build uses something that is restricted to other refs than " + source.Commit.Ref
		}
		return reason
	}
	return g
}

// actionsRefusal returns the rule by which a job lacks a level of the permission "actions", or "". As on GitHub, the
// runs of a public repository can be read without listing it.
func (p policy) actionsRefusal(b *Build, j *Job, level credential.Level) string {
	if p.trust(b) == TrustFork {
		return forkRule
	}

	asked, _ := p.tokenRequest(b, j)
	isImplied := level == credential.Read && (j.Spec.Credentials.ForgePermissions() == nil || p.isPublicAtForge(j.Repo))
	if !isImplied && asked.Of(credential.ActionsScope) < level {
		return fmt.Sprintf(`the job lacks a permission; add "actions: %s" to its permissions`, level)
	}

	ceiling := p.tokenCeiling(j.Repo)
	refusal := p.whyRefused(capabilityLimit, b)
	switch {
	case ceiling.For(refusal == "").Of(credential.ActionsScope) >= level:
		return ""
	case ceiling.For(true).Of(credential.ActionsScope) >= level:
		return "the permission actions " + refusal
	}
	return fmt.Sprintf("the setting %s is %s; an admin of the cluster can add actions=%s", settingTokenCeiling, ceiling, level)
}

// isPublicAtForge reports whether the latest webhook has said that anyone can read a repository.
func (p policy) isPublicAtForge(repo string) bool {
	r, ok := p.repos.Get(nameKey(repo))
	return ok && r.Private == "false"
}

// cacheGuards returns the limits of the builds that restore the caches of b.
func (s *State) cacheGuards(b *Build) (guards []limit) {
	p := s.policy()
	if s.feedsTriggers(b) {
		guards = append(guards, limit{protectedOnly, b.Commit.Repo})
	}

	isUnaffected := func(l limit) bool { return !p.writesCachesOf(l, b) }
	return append(guards, slices.DeleteFunc(p.limits(b.Commit.Repo), isUnaffected)...)
}

// whyLessTrusted returns why the results of source must not reach b, or "".
func (p policy) whyLessTrusted(source, b *Build, guards []limit) string {
	sourceBot, isBot := p.botOf(source)
	ownBot, _ := p.botOf(b)
	switch own, level := p.trust(b), p.trust(source); {
	case own.outranks(level):
		return fmt.Sprintf("it has the trust level %s, and this build has %s", level, own)
	case isBot && sourceBot.login != ownBot.login:
		return "it is from the bot " + sourceBot.login
	case source.Commit.Bundle != "", source.RefState == RefOff:
		return "its commit is not on " + source.Commit.Ref
	}

	for _, l := range guards {
		if p.whyRefused(l, source) != "" && !p.vouchesFor(l, source) {
			return "a restriction depends on this build, and does not admit " + source.Commit.Ref
		}
	}
	return ""
}

// followsChoice reports whether isChosen holds for b, or for a build that has led to it.
func (b *Build) followsChoice() bool { return b.isChosen() || b.Source != nil && b.Source.Chosen }

// vouchesFor reports whether b is a verified build of a ref that l's owner admits or protects, whatever its event is.
func (p policy) vouchesFor(l limit, b *Build) bool {
	c := &b.Commit
	isVerified := c.Event != EventPullRequest && p.whyUnverified(b) == "" && p.excludedCause(l, b) == ""
	return isVerified && p.trustsRef(l, c.Repo, c.Ref)
}

// dispatchRefusal returns the rule that forbids a job to start any workflow, or "".
func (p policy) dispatchRefusal(b *Build, j *Job) string {
	if bot, ok := p.botOf(b); ok { // a manual build of its branch would get the secrets
		return bot.reason()
	}
	if b.Commit.Bundle != "" {
		return "the build is from `narwhal push`; use `narwhal start --workflow`"
	}
	return p.actionsRefusal(b, j, credential.Write)
}

// dispatchRefRefusal returns the rule that forbids b to start a build of target in its own repository, or "".
func (p policy) dispatchRefRefusal(b *Build, target *Commit) string {
	limits := p.limitsWithTriggers(target.Repo)
	protecting := slices.IndexFunc(limits, func(l limit) bool { return len(l.Refs) > 0 && p.protectsFor(l, target.Repo, target.Ref) })
	isReserved := p.reservesRef(target.Repo, target.Ref) || p.mayBeDefault(target)
	if protecting < 0 && !isReserved {
		return ""
	}

	gained := slices.IndexFunc(limits, func(l limit) bool { return p.trustsRef(l, target.Repo, target.Ref) && !p.vouchesFor(l, b) })

	isOwnRef := b.Commit.Ref == target.Ref && b.Commit.Event != EventPullRequest && p.whyUnverified(b) == ""
	if gained < 0 && (isOwnRef || p.trust(b) == TrustProtected) {
		return ""
	}

	reason := p.whyUnverified(b)
	switch {
	case gained >= 0 && p.excludedCause(limits[gained], b) != "":
		reason = "this build follows a run of " + p.excludedCause(limits[gained], b)
	case reason == "" || b.Commit.Event == EventPullRequest:
		reason = "this build is of " + b.Commit.Ref
	}
	if p.trust(b) == TrustProtected {
		reason += fmt.Sprintf("; only an admin of %s can make that a protected ref for this rule", describeScope(limits[gained].owner))
	}
	if !isReserved {
		reason += fmt.Sprintf("; a restriction of %s treats %s as protected", describeScope(limits[protecting].owner), target.Ref)
	}
	return fmt.Sprintf("only a build of that ref or of a protected one can start a workflow on %s; %s", target.Ref, reason)
}
