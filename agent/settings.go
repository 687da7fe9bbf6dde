package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/forge/webhooksig"
)

// Overrides holds the cluster's settings for one repository. Each field that is not zero replaces that of Config.
type Overrides struct {
	// RepoSecret is the secret of the repository or its group. No other secret is then accepted.
	RepoSecret string
	// Secret replaces Config.Secret. A pattern in Config.Secrets still takes precedence over it.
	Secret                               string
	GitHubHosts, GitLabHosts, GiteaHosts []string
	Protocols                            []string
	Forks                                *bool
	// ApproveForks is true if the commits of forks wait for an approval.
	ApproveForks bool
	// OmitPayload leaves the webhook's body out of the commit. Conditions that need it then fail.
	OmitPayload bool
	// Stale is true if no leader has confirmed the settings, so that a recent change may be missing.
	Stale bool
}

// with returns the configuration for the webhooks of one repository.
func (c Config) with(o Overrides) Config {
	if o.Secret != "" {
		c.Secret = o.Secret
	}
	if o.RepoSecret != "" {
		c.repoSecret = o.RepoSecret
	}
	c.omitPayload = o.OmitPayload
	if o.Forks != nil {
		c.Forks, c.approveForks = *o.Forks, o.ApproveForks
	}
	for field, list := range map[*[]string][]string{
		&c.GitHubHosts: o.GitHubHosts, &c.GitLabHosts: o.GitLabHosts, &c.GiteaHosts: o.GiteaHosts, &c.Protocols: o.Protocols,
	} {
		if len(list) > 0 {
			*field = list
		}
	}
	return c
}

// forRepo returns a copy of h whose configuration includes the cluster's settings for a repository.
func (h *Hooks) forRepo(ctx context.Context, repo string) (scoped *Hooks, stale bool, err error) {
	if h.config.Overrides == nil {
		return h, false, nil
	}
	o, err := h.config.Overrides(ctx, repo)
	if err != nil {
		return nil, false, err
	}
	clone := *h
	clone.config = h.flags.with(o)
	return &clone, o.Stale, nil
}

// ErrNoSettings is returned by Config.Overrides if the settings of all repositories are unavailable.
var ErrNoSettings = errors.New("the cluster's current settings are unavailable")

// processStored is process for a delivery from the inbox.
func (h *Hooks) processStored(ctx context.Context, d *inbox.Delivery, body []byte, forceKey string) (inbox.Outcome, error) {
	scoped, _, err := h.forRepo(ctx, d.Repo)
	if err != nil {
		return errorOutcome(err), err
	}
	return scoped.process(ctx, d, body, forceKey)
}

// proofHeaders returns the request's signatures. GitLab's token is the secret itself, so it is replaced by its digest.
func proofHeaders(r *http.Request, forge *provider) http.Header {
	proof := make(http.Header)
	for _, name := range []string{
		forge.authHeader, webhooksig.HeaderID, webhooksig.HeaderTimestamp, webhooksig.HeaderSignature,
	} {
		if value := r.Header.Get(name); value != "" {
			proof.Set(name, value[:min(len(value), maxProof)])
		}
	}
	if token := r.Header.Get(forge.authHeader); token != "" && forge.name == forgeGitLab {
		proof.Set(forge.authHeader, tokenDigest([]byte(token)))
	}
	return proof
}

const maxProof = 1024 // bytes of one header

func tokenDigest(token []byte) string {
	sum := sha256.Sum256(token)
	return hex.EncodeToString(sum[:])
}

// hold stores a delivery that cannot be verified now, and responds with 503. Run verifies it later.
func (h *Hooks) hold(w http.ResponseWriter, r *http.Request, d *inbox.Delivery, body []byte, cause error) {
	h.respondError(w, h.deliveryLog(d), errors.Join(cause, h.storeHeld(w, r, d, body)))
}

// storeHeld stores a delivery with its signatures, and adds its ID to the response header.
func (h *Hooks) storeHeld(w http.ResponseWriter, r *http.Request, d *inbox.Delivery, body []byte) error {
	if h.record.Inbox == nil {
		return errors.New("there is no inbox for unverified webhooks")
	}
	proof, _ := json.Marshal(proofHeaders(r, providerOfDelivery(d))) // encoding strings cannot fail
	err := h.record.Inbox.Hold(d, proof, body, "it is verified when a leader provides the cluster's settings")
	if err == nil {
		w.Header().Set(HeaderDelivery, d.ID)
	}
	return err
}

// verifyHeld verifies the held deliveries, oldest first. remaining is true if some are still held.
func (h *Hooks) verifyHeld(ctx context.Context) (remaining bool, err error) {
	last := ""
	for ctx.Err() == nil {
		held, ok, err := h.record.Inbox.NextHeld(last)
		if err != nil || !ok {
			return remaining, err
		}
		last = held.ID
		rejection, err := h.checkHeld(ctx, &held)
		if err != nil {
			h.deliveryLog(&held.Delivery).Warn("cannot verify webhook; retrying", "error", err)
			if errors.Is(err, ErrNoSettings) { // the other deliveries would fail too
				return true, nil
			}
			remaining = true
			continue
		}
		if err := h.record.Inbox.Release(held, rejection); err != nil {
			return true, err
		}
	}
	return true, nil
}

// checkHeld returns the reason for rejecting a held delivery, or "" if it is authentic.
func (h *Hooks) checkHeld(ctx context.Context, held *inbox.Held) (rejection string, err error) {
	if h.record.Clock.Settled().Sub(held.At) > maxRetryAge {
		return "the cluster's settings were unavailable for a day; redeliver the webhook from the forge", nil
	}
	scoped, stale, err := h.forRepo(ctx, held.Repo)
	switch {
	case err != nil:
		return "", err
	case held.By != "": // its API token was valid
		return "", nil
	case stale:
		return "", ErrNoSettings
	}
	var proof http.Header
	if err := json.Unmarshal(held.Proof, &proof); err != nil {
		return "the stored signature is malformed; redeliver the webhook from the forge", nil
	}
	forge := *providerOfDelivery(&held.Delivery)
	if forge.name == forgeGitLab {
		forge.verify = func(digest string, _, secret []byte) bool {
			return verifyGitLabToken(digest, nil, []byte(tokenDigest(secret)))
		}
	}
	_, err = h.verifyTarget(ctx, scoped, proof, &forge, &held.Delivery, held.Body)
	if err == nil || errors.Is(err, ErrNoSettings) {
		return "", err
	}
	return oneLine(err.Error(), maxReason), nil
}
