package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// dockerRefusals returns the reasons why the steps of a job get no engine and no builder. If the build is granted both
// and no node offers an engine, its jobs use the builder instead of waiting.
func dockerRefusals(s *fsm.State, b *fsm.Build, g *grant.Grant) jobspec.DockerRefusals {
	r := jobspec.DockerRefusals{Engine: g.NoEngine, Builder: g.NoBuilder}
	if r != (jobspec.DockerRefusals{}) {
		return r
	}
	if !offersEngine(s, b) {
		r.Engine = "no node allows the capability docker; start narwhal with `--allow docker`"
	}
	return r
}

// plannedTrust returns the trust level that a build is expected to have after its plan job.
func plannedTrust(s *fsm.State, b *fsm.Build) fsm.TrustLevel {
	planned := *b
	if s.NeedsVerification(b) { // the plan job does that, and usually succeeds
		planned.Verification = fsm.Verified
	}
	return s.Trust(&planned)
}

// offersEngine reports whether a node, a worker token or a pool has the capability docker for a build. What workers claim
// does not count, and neither does their absence.
func offersEngine(s *fsm.State, b *fsm.Build) bool {
	level := plannedTrust(s, b)
	offers := func(allow pipeline.Allowlist, repos []string, trust ...fsm.TrustLevel) bool {
		return slices.Contains(allow, string(pipeline.CapDocker)) && fsm.Covers(repos, b.Commit.Repo) && slices.Contains(trust, level)
	}
	for n := range s.Nodes() {
		if n.Worker == nil && !n.PlanOnly && offers(n.Allow, nil, level) {
			return true
		}
	}
	for t := range s.WorkerTokens() {
		if t.Pool == "" && offers(t.Allow, t.Repos, t.Trust...) {
			return true
		}
	}
	return slices.ContainsFunc(s.Pools(), func(p *fsm.Pool) bool {
		return p.Node() != nil && offers(p.Spec.Allow, p.Renamed.Resolve(p.Spec.Repos), p.Spec.Trust...)
	})
}
