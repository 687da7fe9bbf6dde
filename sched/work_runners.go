package sched

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// workflowRunners returns the facts with which a plan job resolves runs-on. Unlike other settings, the rules of a
// repository add to those of its groups and of the cluster, so that skipping one label keeps the cluster's images.
func workflowRunners(s *fsm.State, repo string) (r jobspec.Runners) {
	for _, scope := range fsm.SecretScopes(repo) {
		if setting, ok := s.Setting(scope, settings.RunsOn); ok && setting.Repo == scope {
			r.Labels = append(r.Labels, setting.Value)
		}
	}
	for n := range s.Nodes() {
		r.AMD64 = r.AMD64 || n.Labels["arch"] == "amd64"
	}
	return r
}
