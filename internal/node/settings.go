package node

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/settings"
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
