package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// workflowRunners returns the facts with which a plan job resolves runs-on. Unlike other settings, the rules of a
// repository add to those of its groups and of the cluster, so that skipping one label keeps the cluster's images.
func workflowRunners(s *fsm.State, b *fsm.Build) (r jobspec.Runners) {
	for _, scope := range fsm.SecretScopes(b.Commit.Repo) {
		if setting, ok := s.Setting(scope, settings.RunsOn); ok && setting.Repo == scope {
			r.Labels = append(r.Labels, setting.Value)
		}
	}

	r.AMD64 = offersAMD64(s, b)
	r.NotRunHere = s.Version() >= stateversion.SafeDefaults
	if repo, ok := s.Repo(b.Commit.Repo); ok {
		r.SkipsUnsupported = repo.SkipsUnsupported
	}
	return r
}

// offersAMD64 reports whether a node, a worker or a pool of that architecture may run the jobs of a build.
func offersAMD64(s *fsm.State, b *fsm.Build) bool {
	level := plannedTrust(s, b)
	serves := func(repos []string, trust []fsm.TrustLevel) bool {
		return fsm.Covers(repos, b.Commit.Repo) && slices.Contains(trust, level)
	}
	for n := range s.Nodes() {
		if n.Labels["arch"] != "amd64" || n.PlanOnly {
			continue
		}
		if n.Worker == nil {
			return true
		}
		if t, ok := s.WorkerToken(n.Worker.Token); ok && serves(t.Repos, t.Trust) {
			return true
		}
	}
	return slices.ContainsFunc(s.Pools(), func(p *fsm.Pool) bool {
		n := p.Node()
		return n != nil && n.Labels["arch"] == "amd64" && serves(p.Renamed.Resolve(p.Spec.Repos), p.Spec.Trust)
	})
}
