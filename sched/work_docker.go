package sched

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// addDockerGrants tells a plan job, or the steps of a job, which engine and builder they can have.
func addDockerGrants(a *jobspec.ActionSettings, s *fsm.State, b *fsm.Build, g *grant.Grant, kind fsm.JobKind) {
	a.Refused = dockerRefusals(s, b, g)
	a.Refused.PrivateEngine = g.NoPrivateEngine
	if g.NoPrivateEngine != "" {
		return
	}
	if kind == fsm.KindPlan && !offers(s, b, pipeline.CapEngine) {
		a.Refused.PrivateEngine = notOffered(pipeline.CapEngine)
		return
	}

	a.PrivateEngine = true
	if a.Refused.Builder == "" && !offers(s, b, pipeline.CapImageBuild) { // the jobs use their engines instead of waiting
		a.Refused.Builder = notOffered(pipeline.CapImageBuild)
	}
}

func notOffered(c pipeline.Capability) string {
	return fmt.Sprintf("no node allows the capability %s; start narwhal with `--allow %[1]s`", c)
}

// dockerRefusals returns the reasons why the steps of a job get no engine and no builder. If the build is granted both
// and no node offers an engine, its jobs use the builder instead of waiting.
func dockerRefusals(s *fsm.State, b *fsm.Build, g *grant.Grant) jobspec.DockerRefusals {
	r := jobspec.DockerRefusals{Engine: g.NoEngine, Builder: g.NoBuilder}
	if r != (jobspec.DockerRefusals{}) {
		return r
	}
	if !offers(s, b, pipeline.CapDocker) {
		r.Engine = notOffered(pipeline.CapDocker)
	}
	return r
}

// plannedTrust returns the fsm.State.WorkerTrust that a build is expected to have after its plan job.
func plannedTrust(s *fsm.State, b *fsm.Build) fsm.TrustLevel {
	planned := *b
	if s.NeedsVerification(b) { // the plan job does that, and usually succeeds
		planned.Verification = fsm.Verified
	}
	return s.WorkerTrust(&planned)
}

// offers reports whether a node, a worker token or a pool has a capability for a build. What workers claim does not count,
// and neither does their absence.
func offers(s *fsm.State, b *fsm.Build, c pipeline.Capability) bool {
	level := plannedTrust(s, b)
	admits := func(allow pipeline.Allowlist, repos []string, trust ...fsm.TrustLevel) bool {
		return fsm.Covers(repos, b.Commit.Repo) && slices.Contains(trust, level) &&
			slices.Contains(allow.Permissions(), pipeline.Permission{Capability: c})
	}
	for n := range s.Nodes() {
		if n.Worker == nil && !n.PlanOnly && level != fsm.TrustFork && admits(n.Allow, nil, level) {
			return true
		}
	}
	for t := range s.WorkerTokens() {
		if t.Pool == "" && admits(t.Allow, t.Repos, t.Trust...) {
			return true
		}
	}
	return slices.ContainsFunc(s.Pools(), func(p *fsm.Pool) bool {
		return p.Node() != nil && admits(p.Spec.Allow, p.Renamed.Resolve(p.Spec.Repos), p.Spec.Trust...)
	})
}
