//go:build linux

package main

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
)

// webhookSection is the title of the webhook flags in help.
const webhookSection = "Incoming webhook flags"

// webhookFlags holds the flags that determine which incoming webhooks are accepted.
type webhookFlags struct {
	secret      string
	secretFiles []string
	github      []string // allowed hosts, like gitlab and gitea
	gitlab      []string
	gitea       []string
	forks       bool
	secrets     map[string]string
	verbatim    map[string]string // see agent.Config.Verbatim
}

func (c *webhookFlags) register(f *pflag.FlagSet) {
	f.StringVar(&c.secret, "webhook-secret", "",
		"secret that webhooks are signed with, at least 8 characters; prefer NARWHAL_WEBHOOK_SECRET or "+
			"--webhook-secret-file (default: reject all webhooks)")
	f.StringSliceVar(&c.secretFiles, "webhook-secret-file", nil,
		"read the webhook secret from this `file`; the form acme/**=/etc/narwhal/acme applies it only to "+
			"matching repositories; repeatable")
	f.StringSliceVar(&c.github, "github-host", []string{"github.com"},
		"`host` whose repositories GitHub webhooks may refer to; repeatable")
	f.StringSliceVar(&c.gitlab, "gitlab-host", []string{"gitlab.com"},
		"`host` whose repositories GitLab webhooks may refer to, optionally with a path, such as "+
			"example.com/gitlab; repeatable")
	f.StringSliceVar(&c.gitea, "gitea-host", []string{"codeberg.org", "gitea.com"},
		"`host` whose repositories Gitea and Forgejo webhooks may refer to; repeatable")
	f.BoolVar(&c.forks, "build-forks", false,
		"build pull requests from forks; anyone who can open one can then run code in a job, which with the "+
			"process executor runs as narwhal's user; to approve each commit first, use the setting build-forks")
}

// complete reads the secret files, and validates the secrets and the allowed clone protocols.
func (c *webhookFlags) complete(protocols []string) error {
	c.secrets, c.verbatim = make(map[string]string), make(map[string]string)
	for _, arg := range c.secretFiles {
		pattern, file, ok := strings.Cut(arg, "=")
		if !ok {
			pattern, file = "", arg
		}
		secret, verbatim, err := flags.ReadSharedSecret(file)
		if err != nil {
			return fmt.Errorf("--webhook-secret-file %s: %w", arg, err)
		}
		if verbatim != secret {
			c.verbatim[secret] = verbatim
		}
		if pattern == "" {
			c.secret = secret
			continue
		}
		c.secrets[pattern] = secret
	}
	if err := (agent.Config{Secret: c.secret, Secrets: c.secrets}).Validate(); err != nil {
		return fmt.Errorf("--webhook-secret or --webhook-secret-file: %w", err)
	}
	if err := (agent.Config{Protocols: protocols}).Validate(); err != nil {
		return fmt.Errorf("--allow-protocol: %w", err)
	}
	return nil
}

func (c *webhookFlags) agentConfig(protocols []string) agent.Config {
	return agent.Config{
		Secret: c.secret, Secrets: c.secrets, Verbatim: c.verbatim, GitHubHosts: c.github, GitLabHosts: c.gitlab,
		GiteaHosts: c.gitea, Forks: c.forks, Protocols: protocols,
	}
}
