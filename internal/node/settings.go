package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/worker"
)

// settingFlags returns the value of api.Config.Flags.
func (n *node) settingFlags() map[string]string {
	c := n.cfg.Intake.Webhooks
	flags := make(map[string]string)
	for name, list := range map[string][]string{
		settings.GitHubHosts: c.GitHubHosts, settings.GitLabHosts: c.GitLabHosts, settings.GiteaHosts: c.GiteaHosts,
		settings.Protocols: c.Protocols,
	} {
		if len(list) > 0 {
			flags[name] = strings.Join(list, ",")
		}
	}
	if c.Secret != "" {
		flags[settings.WebhookSecret] = ""
	}
	return flags
}

func (n *node) webhookSecretPatterns() []string {
	return slices.Sorted(maps.Keys(n.cfg.Intake.Webhooks.Secrets))
}

// webhookOverrides returns the cluster's settings for the webhooks of a repository.
func (n *node) webhookOverrides(ctx context.Context, repo string) (o agent.Overrides, err error) {
	policy, current, err := n.api.Policy(ctx)
	if err != nil {
		return o, fmt.Errorf("%w: %w", agent.ErrNoSettings, err)
	}
	values := policy.For(repo)
	o.Stale = !current
	o.GitHubHosts, _ = values.List(settings.GitHubHosts)
	o.GitLabHosts, _ = values.List(settings.GitLabHosts)
	o.GiteaHosts, _ = values.List(settings.GiteaHosts)
	o.Protocols, _ = values.List(settings.Protocols)
	if forks, ok := values.Text(settings.BuildForks); ok {
		o.ApproveForks = forks == fsm.ApproveForks
		o.Forks = new(forks == "true" || o.ApproveForks)
	}
	if s, ok := policy.WebhookSecret(repo); ok {
		o.RepoSecret, err = n.secrets.Open(s.Repo, fsm.SealedSetting(s.Name), s.Sealed)
	} else if s, ok := policy.Setting("", settings.WebhookSecret); ok {
		o.Secret, err = n.secrets.Open(s.Repo, fsm.SealedSetting(s.Name), s.Sealed)
	}
	return o, err
}

// protocols returns the protocols that clone URLs may use. It reads the local state, so it is for the leader.
func (n *node) protocols() []string {
	if list, ok := settings.For(n.replica.State(), "").List(settings.Protocols); ok {
		return list
	}
	return n.cfg.Intake.Webhooks.Protocols
}

// withGitPolicy returns a context with which the worker's git applies the settings of a repository. It must not be
// called on a witness.
func (n *node) withGitPolicy(ctx context.Context, repo string) (context.Context, error) {
	policy, _, err := n.api.Policy(ctx)
	if err != nil {
		return nil, err
	}
	values := policy.For(repo)
	protocols, _ := values.List(settings.Protocols)
	bundle, _ := values.Text(settings.CABundle)
	return worker.WithPolicy(ctx, protocols, bundle), nil
}
