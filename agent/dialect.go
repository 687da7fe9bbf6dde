package agent

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/google/go-github/v74/github"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/webhooksig"
)

// dialect is how a kind of forge tells of what happens in its repositories.
type provider struct {
	name string // of the forge's kind
	// event and proof are the headers with the event's kind and with the signature or token.
	eventHeader, authHeader string
	// signingToken is true if the forge can send a Standard Webhooks signature instead of proof.
	signingToken bool
	// delivery lists the headers that can hold the delivery's ID, the preferred one first.
	deliveryHeaders []string
	// proven reports whether the proof fits the body and the secret.
	verify func(proof string, body, secret []byte) bool
	// repo is the repository that a payload says it is about; empty where it says none.
	repo func(text []byte) string
	// read reads a payload of a kind of event.
	parse func(kind string, text []byte) (parsedEvent, error)
	// hosts are those whose repositories it may name.
	hosts func(*Config) []string
}

// dialects are the forges' by the path that they send webhooks to.
var providers = map[string]*provider{
	"/hooks/github": {
		name: forgeGitHub, eventHeader: github.EventTypeHeader, authHeader: github.SHA256SignatureHeader,
		deliveryHeaders: []string{github.DeliveryIDHeader},
		verify:          verifyGitHubSignature, repo: repoName, parse: parseGitHub, hosts: func(c *Config) []string { return c.GitHubHosts },
	},
	"/hooks/gitlab": {
		name: forgeGitLab, eventHeader: "X-Gitlab-Event", authHeader: "X-Gitlab-Token", signingToken: true,
		// The first two have the same value, which a retry keeps. Older versions send only the third.
		deliveryHeaders: []string{webhooksig.HeaderID, "Idempotency-Key", "X-Gitlab-Event-Uuid"},
		verify:          verifyGitLabToken, repo: projectName, parse: parseGitLab, hosts: func(c *Config) []string { return c.GitLabHosts },
	},
	"/hooks/gitea": {
		name: forgeGitea, eventHeader: "X-Gitea-Event", authHeader: "X-Gitea-Signature",
		deliveryHeaders: []string{"X-Gitea-Delivery"}, // Gitea never retries, and a manual redelivery gets a new ID
		verify:          verifyGiteaSignature, repo: repoName, parse: parseGitea, hosts: func(c *Config) []string { return c.GiteaHosts },
	},
}

// ours is a commit in a form of ours, which scripts sign as GitHub does. It has no events,
// and is read by readCommit.
var genericProvider = provider{
	eventHeader: github.EventTypeHeader, authHeader: github.SHA256SignatureHeader, verify: verifyGitHubSignature,
	deliveryHeaders: []string{github.DeliveryIDHeader},
	repo: func(body []byte) string {
		b, _ := decodeCommit(body) // what is wrong with it is told to who has signed it
		return b.repo()
	},
}

// dialectOf finds the dialect of what came to a path. GitHub's webhooks may come to /commit
// too: the original's agent was sent them there.
func providerFor(path string, header http.Header) *provider {
	if p := providers[path]; p != nil {
		return p
	}
	if header.Get(genericProvider.eventHeader) != "" {
		return providers["/hooks/github"]
	}
	return &genericProvider
}

// keptDialect is dialectOf for a delivery that was kept.
func providerOfDelivery(d *inbox.Delivery) *provider {
	header := make(http.Header)
	header.Set(genericProvider.eventHeader, d.Event)
	return providerFor(d.Path, header)
}

func verifyGitHubSignature(signature string, body, secret []byte) bool {
	// go-github would take SHA-1 here too.
	return strings.HasPrefix(signature, signaturePrefix) && github.ValidateSignature(signature, body, secret) == nil
}

// sameToken is for GitLab, which sends the secret itself. Digests are compared, so that
// the time tells nothing of its length.
func verifyGitLabToken(token string, _, secret []byte) bool {
	a, b := sha256.Sum256([]byte(token)), sha256.Sum256(secret)
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}

func verifyGiteaSignature(signature string, body, secret []byte) bool {
	given, err := hex.DecodeString(signature)
	mac := hmac.New(sha256.New, secret)
	mac.Write(body)
	return err == nil && hmac.Equal(given, mac.Sum(nil))
}

// readForge reads a forge's webhook. Which secret proves it depends on the repository that
// the body names: that name was read, and the whole body verified with that repository's
// secret, before the rest is read here, which must be about the same repository.
func (h *Hooks) parseForgeEvent(from *provider, d *inbox.Delivery, body []byte) (parsedEvent, error) {
	text, err := payload(d.Type, body)
	if err != nil {
		return parsedEvent{}, err
	}
	if d.Event == "" {
		return parsedEvent{}, httpErrorf(http.StatusBadRequest, "the header %s is missing", from.eventHeader)
	}
	v, err := from.parse(d.Event, text)
	switch {
	case err != nil:
		return parsedEvent{}, httpErrorf(http.StatusBadRequest, "the %s event could not be read: %s", oneLine(d.Event, 40), oneLine(err.Error(), 200))
	case v.commit.Fork && !h.config.Forks:
		return parsedEvent{ignored: "pull requests from forks build nothing without --build-forks"}, nil
	case v.ignored != "":
		return v, nil
	case v.repo() != from.repo(text):
		return parsedEvent{}, httpErrorf(http.StatusBadRequest, "the body names more than one repository")
	case v.deleted != nil: // nothing is fetched for it
		return v, nil
	}
	v.commit.Forge, v.commit.Delivery = from.name, d.ForgeID
	return v, h.checkHost(from, v.commit)
}

// checkHost holds the clone URL to the hosts of the forge and to the name that the webhook
// is about, so that a webhook makes narwhal fetch from nowhere else.
func (h *Hooks) checkHost(from *provider, c fsm.Commit) error {
	if err := CheckCommit(c, h.config.Protocols); err != nil {
		return err
	}
	hosts := from.hosts(&h.config)
	u, err := url.Parse(c.CloneURL)
	if err != nil {
		return invalidField("clone_url", c.CloneURL, "want a URL")
	}
	location := strings.ToLower(u.Host + strings.TrimSuffix(u.Path, ".git"))
	onHost := func(host string) bool { return strings.HasPrefix(location, strings.ToLower(host)+"/") }
	if !slices.ContainsFunc(hosts, onHost) {
		return invalidField("clone_url", c.CloneURL, "a webhook to /hooks/"+from.name+" may name only the hosts "+strings.Join(hosts, ", ")+": see --"+from.name+"-host")
	}
	if !slices.ContainsFunc(hosts, func(host string) bool { return location == strings.ToLower(host+"/"+c.Repo) }) {
		return invalidField("clone_url", c.CloneURL, "it is not that of "+c.Repo)
	}
	return nil
}
