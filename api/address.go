package api

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/codepr/narwhal/internal/origin"
)

// Origin returns the scheme and host to which the client sent r.
func Origin(r *http.Request) string {
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// Address returns the base URL of the cluster for webhook and badge URLs.
func (s *Server) Address(r *http.Request) string { return s.address.forOrigin(Origin(r)) }

// publicAddress is the URL at which forges and users reach the cluster.
type publicAddress struct {
	url      string
	detected bool // the operator did not set url
}

// forOrigin returns the configured URL if the operator set one, and otherwise the origin of the request. Other hosts
// cannot reach a loopback origin, so the node's advertised URL replaces it.
func (a publicAddress) forOrigin(requestOrigin string) string {
	if a.detected && !origin.IsLoopback(requestOrigin) {
		return requestOrigin
	}
	return strings.TrimRight(a.url, "/")
}

// OriginInput gives an operation the origin of its request.
type OriginInput struct{ origin string }

// Resolve implements huma.Resolver.
func (in *OriginInput) Resolve(ctx huma.Context) []error {
	r, _ := humago.Unwrap(ctx)
	in.origin = Origin(r)
	return nil
}

// ForgeHook is the URL to which a forge should send webhooks.
type ForgeHook struct {
	Forge string `json:"forge" example:"GitHub"`
	URL   string `json:"url"`
}

// forgeNames lists the forges whose webhooks narwhal accepts.
var forgeNames = []string{"GitHub", "GitLab", "Gitea"}

// ForgeHookURLs returns the webhook URL of each forge, given the base URL of the cluster.
func ForgeHookURLs(base string) (list []ForgeHook) {
	for _, forge := range forgeNames {
		list = append(list, ForgeHook{forge, base + "/hooks/" + strings.ToLower(forge)})
	}
	return list
}

// BadgeURL returns the URL of a repository's status badge.
func BadgeURL(base, repo string) string {
	return base + (&url.URL{Path: "/badges/" + repo + ".svg"}).String()
}
