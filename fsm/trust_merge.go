package fsm

// This file lets the build for a merged pull request use the environments of its base branch, as on GitHub. Its trust level
// stays that of the pull request, so it must share no worker, cache or image with the other builds of that level.

import (
	"slices"

	"github.com/codepr/narwhal/pipeline"
)

// isMerge reports whether c is the commit that the merge of a pull request has created.
func (c *Commit) isMerge() bool { return c.closesPullRequest() && c.Activity.Merged }

// asBuildOfBase returns b as a verified build of its base branch. b must have OnBase.
func (b *Build) asBuildOfBase() *Build {
	moved := *b
	moved.Commit.Ref = branchPrefix + b.Commit.Base
	moved.Verification = Verified
	return &moved
}

// whyEnvironmentRefuses is whyRefused for the limit of an environment.
func (p policy) whyEnvironmentRefuses(l limit, b *Build) string {
	if b.OnBase && p.whyRefused(l, b.asBuildOfBase()) == "" {
		return ""
	}
	return p.whyRefused(l, b)
}

// needsBase reports whether a job of a plan has an environment that does not admit b as the build of a pull request.
func (p policy) needsBase(b *Build, plan *pipeline.Pipeline) bool {
	refuses := func(name string) bool {
		env, ok := p.environment(b.Commit.Repo, name)
		return name != "" && (!ok || p.whyRefused(limit{env.Restriction, b.Commit.Repo}, b) != "")
	}

	return plan != nil && slices.ContainsFunc(plan.Jobs, func(j pipeline.Job) bool {
		return j.Skip == "" && (refuses(j.Environment) || j.Workflow != nil && slices.ContainsFunc(j.Workflow.Environments, refuses))
	})
}

// deploysProtectedBase reports whether b uses the environments of a protected base branch.
func (p policy) deploysProtectedBase(b *Build) bool {
	return b.OnBase && !b.FromFork() && matchRef(p.protectedRefs(b.Commit.Repo), branchPrefix+b.Commit.Base)
}

// WorkerTrust returns the trust level of the workers that may run the jobs of a build. That is its own, unless it deploys
// a pull request that was merged into a protected branch.
func (s *State) WorkerTrust(b *Build) TrustLevel { return s.policy().workerTrust(b) }

func (p policy) workerTrust(b *Build) TrustLevel {
	if p.deploysProtectedBase(b) {
		return TrustProtected
	}
	return p.trust(b)
}
