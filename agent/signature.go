package agent

import (
	"mime"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/google/go-github/v94/github"

	"github.com/codepr/narwhal/internal/forge/webhooksig"
)

const signaturePrefix = "sha256="

// authorized reports whether a request has a token instead of a signature, and returns the
// token's name if it is known. Forges send no tokens, so only /commit accepts one.
func (h *Hooks) authorized(r *http.Request) (name string, ok bool) {
	switch {
	case r.URL.Path != "/commit":
		return "", false
	case h.config.Identify != nil:
		return h.config.Identify(r)
	case h.config.Authorize != nil && h.config.Authorize(r):
		return unnamedToken, true
	}
	return "", false
}

// unnamedToken stands for the name of a token that Config.Authorize accepted.
const unnamedToken = "token"

// hasSigningToken reports whether a request carries a signature made with GitLab's signing token.
func (p *provider) hasSigningToken(header http.Header) bool {
	return p.signingToken && header.Get(webhooksig.HeaderSignature) != ""
}

// verify checks that the sender of a request knows the secret for repo. If GitLab sends both a
// secret token and a signature, either one is enough. at is when the request arrived.
func (h *Hooks) verify(header http.Header, forge *provider, body []byte, repo string, at time.Time) error {
	secret, shown := h.config.secretFor(repo), oneLine(repo, maxRepo)
	credential := header.Get(forge.authHeader)
	matches := func(secret string) bool {
		return credential != "" && secret != "" && forge.verify(credential, body, []byte(secret))
	}
	switch {
	case secret == "":
		return httpErrorf(http.StatusForbidden, "no webhook secret is configured for %q; "+
			"set one with `narwhal config set webhook-secret`, and set the same one in the forge", shown)
	case matches(secret), matches(h.config.Verbatim[secret]):
		return nil
	case forge.hasSigningToken(header):
		if err := webhooksig.Verify(secret, header, body, at); err != nil {
			return httpErrorf(http.StatusForbidden, "verify %s with the secret for %q: %v", webhooksig.HeaderSignature, shown, err)
		}
		return nil
	case credential == "":
		return httpErrorf(http.StatusUnauthorized, "%s", unsignedMessage(header, forge))
	case forge.authHeader == github.SHA256SignatureHeader && !strings.HasPrefix(credential, signaturePrefix):
		return httpErrorf(http.StatusUnauthorized, "the signature in %s must start with %s", forge.authHeader, signaturePrefix)
	}
	return httpErrorf(http.StatusForbidden, "the signature or token in %s does not match the body and the secret for %q",
		forge.authHeader, shown)
}

func unsignedMessage(header http.Header, forge *provider) string {
	if forge.authHeader == github.SHA256SignatureHeader && header.Get(github.SHA1SignatureHeader) != "" {
		return "the webhook is signed with SHA-1 only; narwhal requires " + forge.authHeader
	}
	return "the request is not signed; set a webhook secret in the forge so that it sends " + forge.authHeader
}

// payload extracts the JSON payload from a JSON or form-encoded body.
func payload(contentType string, body []byte) ([]byte, error) {
	kind, _, err := mime.ParseMediaType(contentType)
	if err != nil {
		kind = ""
	}
	switch kind {
	case "application/json":
		return body, nil
	case "application/x-www-form-urlencoded":
		form, err := url.ParseQuery(string(body))
		if err != nil {
			return nil, httpErrorf(http.StatusBadRequest, "cannot parse the form: %v", err)
		}
		return []byte(form.Get("payload")), nil
	default:
		return nil, httpErrorf(http.StatusUnsupportedMediaType,
			"content type %q: want application/json or application/x-www-form-urlencoded", oneLine(kind, 80))
	}
}

// maxDeliveryID is the maximum length of a forge's delivery ID, in bytes.
const maxDeliveryID = 128

// deliveryID returns the forge's ID of the request, or "" if no header holds a short, printable one.
func (p *provider) deliveryID(header http.Header) string {
	for _, name := range p.deliveryHeaders {
		if id := header.Get(name); id != "" && checkText("delivery", id, maxDeliveryID) == nil {
			return id
		}
	}
	return ""
}
