package agent

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

const (
	defaultMaxBody = 25 << 20 // GitHub and GitLab send at most 25 MB
	minSecret      = 8
)

// Config controls who may submit commits, and which commits are accepted.
type Config struct {
	// Secret verifies webhooks for repositories that match no pattern in Secrets. If it is empty, those webhooks are
	// rejected.
	Secret string
	// Secrets maps patterns of fsm.MatchRepo, such as "acme/*" or "acme/**", to secrets.
	// If several match, the repository's own name is used, or else the longest pattern.
	Secrets map[string]string
	// Verbatim maps a secret to the untrimmed text of its file. A webhook may be signed with either,
	// because the forge's copy may include the file's byte order mark or spaces.
	Verbatim map[string]string
	// Authorize reports whether a request carries a valid API token. Such a request to /commit needs no signature.
	// If Authorize is nil, tokens are not accepted.
	Authorize func(*http.Request) bool
	// Identify is like Authorize, and also returns the token's name for the build's timeline.
	// If it is set, Authorize is not called.
	Identify func(*http.Request) (name string, ok bool)
	// GitHubHosts are the hosts allowed in the clone URL of a GitHub webhook. Add GitHub Enterprise hosts here.
	// Default: github.com.
	GitHubHosts []string
	// GitLabHosts and GiteaHosts are the equivalents for GitLab and Gitea. For a forge under a subpath, use
	// host/path. Defaults: gitlab.com; codeberg.org and gitea.com.
	GitLabHosts, GiteaHosts []string
	// Forks enables builds of pull requests from forks. Anyone who can open one can then run arbitrary code in a
	// job.
	Forks bool
	// Protocols are the schemes that a clone URL may have. Default: https, ssh.
	Protocols []string
	// MaxBody is the maximum body size in bytes. Default: 25 MiB.
	MaxBody int64
	// Overrides returns the cluster's settings for a repository. If it fails, the delivery is stored and verified
	// later. It may be nil.
	Overrides func(ctx context.Context, repo string) (Overrides, error)
	// Resolve returns the repository that a forge's webhook is for. If it is nil, that is the one that the webhook names.
	Resolve func(ctx context.Context, claim origin.Claim) (origin.Target, error)
	// Move follows a rename that Resolve has found. It is LeaderQueue.Move, and may be nil.
	Move func(ctx context.Context, move MoveRequest) error

	repoSecret   string // see Overrides.RepoSecret
	approveForks bool   // see Overrides.ApproveForks
	omitPayload  bool   // see Overrides.OmitPayload
}

// Validate returns an error if c is invalid.
func (c Config) Validate() error {
	var errs []error
	if c.Secret != "" && len(c.Secret) < minSecret {
		errs = append(errs, fmt.Errorf("webhook secret: want %d characters or more", minSecret))
	}
	for pattern, secret := range c.Secrets {
		if _, err := path.Match(pattern, ""); err != nil {
			errs = append(errs, fmt.Errorf("webhook secret for %q: %w", pattern, err))
		}
		if len(secret) < minSecret {
			errs = append(errs, fmt.Errorf("webhook secret for %q: want %d characters or more", pattern, minSecret))
		}
	}
	for _, p := range c.Protocols {
		if !slices.Contains(knownProtocols, p) {
			errs = append(errs, fmt.Errorf("clone protocol %q: want one of %s", p, strings.Join(knownProtocols, ", ")))
		}
	}
	if c.MaxBody < 0 {
		errs = append(errs, errors.New("maximum webhook body size must not be negative"))
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	if len(c.GitHubHosts) == 0 {
		c.GitHubHosts = []string{"github.com"}
	}
	if len(c.GitLabHosts) == 0 {
		c.GitLabHosts = []string{"gitlab.com"}
	}
	if len(c.GiteaHosts) == 0 {
		c.GiteaHosts = []string{"codeberg.org", "gitea.com"}
	}
	if len(c.Protocols) == 0 {
		c.Protocols = []string{"https", "ssh"}
	}
	if c.MaxBody == 0 {
		c.MaxBody = defaultMaxBody
	}
	return c
}

// secretFor returns the secret for repo, or "" if there is none. Like the forges, it ignores
// the letter case of names.
func (c Config) secretFor(repo string) string {
	if c.repoSecret != "" {
		return c.repoSecret
	}
	repo = strings.ToLower(repo)
	best, bestRank, secret := "", -1, c.Secret
	for pattern, s := range c.Secrets {
		if !fsm.MatchRepo(strings.ToLower(pattern), repo) {
			continue
		}
		rank := len(strings.ReplaceAll(pattern, "**", "")) // "acme/*" is more specific than "acme/**"
		if strings.EqualFold(pattern, repo) {
			rank = math.MaxInt
		}
		if rank > bestRank || rank == bestRank && pattern < best {
			best, bestRank, secret = pattern, rank, s
		}
	}
	return secret
}
