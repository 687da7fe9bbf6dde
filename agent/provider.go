package agent

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/google/go-github/v94/github"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/forge/webhooksig"
)

// provider describes the webhook format of one type of forge.
type provider struct {
	name string // forge type
	// eventHeader holds the event type, and authHeader the signature or token.
	eventHeader, authHeader string
	// signingToken is true if the forge can send a Standard Webhooks signature instead of authHeader.
	signingToken bool
	// deliveryHeaders lists the headers that can hold the delivery's ID, the preferred one first.
	deliveryHeaders []string
	// verify reports whether the value of authHeader is valid for the body and the secret.
	verify func(proof string, body, secret []byte) bool
	// repo returns the repository named in a payload, or "".
	repo func(text []byte) string
	// parse parses the payload of an event type.
	parse func(kind string, text []byte) (parsedEvent, error)
	// hosts returns the hosts allowed in clone URLs.
	hosts func(*Config) []string
}

// providers maps each webhook path to its forge's provider.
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

// genericProvider handles POST /commit, which scripts sign in the same way as GitHub. It has no event types, and
// parseCommit parses its body.
var genericProvider = provider{
	eventHeader: github.EventTypeHeader, authHeader: github.SHA256SignatureHeader, verify: verifyGitHubSignature,
	deliveryHeaders: []string{github.DeliveryIDHeader},
	repo: func(body []byte) string {
		b, _ := decodeCommit(body) // parse errors are reported only after authentication
		return b.repo()
	},
}

// providerFor returns the provider for a request. GitHub webhooks are also accepted at /commit, where the original
// narwhal agent received them.
func providerFor(path string, header http.Header) *provider {
	if p := providers[path]; p != nil {
		return p
	}
	if header.Get(genericProvider.eventHeader) != "" {
		return providers["/hooks/github"]
	}
	return &genericProvider
}

// providerOfDelivery is providerFor for a stored delivery.
func providerOfDelivery(d *inbox.Delivery) *provider {
	header := make(http.Header)
	header.Set(genericProvider.eventHeader, d.Event)
	return providerFor(d.Path, header)
}

func verifyGitHubSignature(signature string, body, secret []byte) bool {
	// go-github would also accept SHA-1.
	return strings.HasPrefix(signature, signaturePrefix) && github.ValidateSignature(signature, body, secret) == nil
}

// verifyGitLabToken checks GitLab's token, which is the secret itself. It compares digests, so that timing does not
// reveal the secret's length.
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

// parseForgeEvent parses a forge's webhook. The body has already been verified with the secret of d.Repo, so the
// parsed event must be about that same repository.
func (h *Hooks) parseForgeEvent(ctx context.Context, forge *provider, d *inbox.Delivery, body []byte) (parsedEvent, error) {
	text, err := payload(d.Type, body)
	if err != nil {
		return parsedEvent{}, err
	}
	if d.Event == "" {
		return parsedEvent{}, httpErrorf(http.StatusBadRequest, "the header %s is missing", forge.eventHeader)
	}
	event, err := forge.parse(d.Event, text)
	switch {
	case err != nil:
		return parsedEvent{}, httpErrorf(http.StatusBadRequest, "cannot parse the %s event: %s", oneLine(d.Event, 40),
			oneLine(err.Error(), 200))
	case event.commit.Fork && !h.config.Forks:
		return parsedEvent{ignored: "pull requests from forks are not built; see the setting build-forks or --build-forks"}, nil
	case event.ignored != "":
		return event, nil
	case event.commit.Activity != nil && !takesActivities(h.queue):
		return parsedEvent{ignored: "this queue does not take " + string(event.commit.Event) + " events with the action " + event.commit.Action}, nil
	case event.repo() != forge.repo(text):
		return parsedEvent{}, httpErrorf(http.StatusBadRequest, "the body names more than one repository")
	}
	event.commit.NeedsApproval = event.commit.Fork && h.config.approveForks
	if a := event.commit.Activity; a != nil {
		a.ID = activityID(d.ForgeID, text)
	}
	if event.deleted == nil {
		event.commit.Payload = h.config.packPayload(text)
	}
	claim, facts := h.describedRepo(forge, d, body)
	event.commit.Forge, event.commit.Delivery, event.commit.Facts = forge.name, d.ForgeID, facts
	return h.toTarget(ctx, forge, d, event, claim)
}

// checkHost checks that the clone URL is on one of the forge's hosts and matches the webhook's repository, so that a
// webhook can't make narwhal fetch from anywhere else.
func (h *Hooks) checkHost(forge *provider, c fsm.Commit) error {
	if err := CheckCommit(c, h.config.Protocols); err != nil {
		return err
	}
	return h.checkLocation(forge, c)
}

// checkLocation checks that c.CloneURL is one of the forge's hosts, followed by c.Repo.
func (h *Hooks) checkLocation(forge *provider, c fsm.Commit) error {
	hosts := forge.hosts(&h.config)
	u, err := url.Parse(c.CloneURL)
	if err != nil {
		return invalidField("clone_url", c.CloneURL, "want a URL")
	}
	location := strings.ToLower(u.Host + strings.TrimSuffix(u.Path, ".git"))
	onHost := func(host string) bool { return strings.HasPrefix(location, strings.ToLower(host)+"/") }
	if !slices.ContainsFunc(hosts, onHost) {
		return invalidField("clone_url", c.CloneURL,
			"a webhook to /hooks/"+forge.name+" may use only the hosts "+strings.Join(hosts,
				", ")+"; add others to the setting "+forge.name+"-host or to --"+forge.name+"-host")
	}
	if !slices.ContainsFunc(hosts, func(host string) bool { return location == strings.ToLower(host+"/"+c.Repo) }) {
		return invalidField("clone_url", c.CloneURL, "does not match repository "+c.Repo)
	}
	return nil
}
