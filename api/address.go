package api

import (
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// Origin is the address that a browser has sent a request to.
func Origin(r *http.Request) string {
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// Address is where forges and readers of a README are to find the cluster.
func (s *Server) Address(r *http.Request) string { return s.address.forOrigin(Origin(r)) }

// publicAddress is the URL at which forges and users reach the cluster.
type publicAddress struct {
	url      string
	detected bool // the operator did not set url
}

// forOrigin is what the operator has said, else the address that a request came to: who asks
// at this machine's own, which nobody else can reach, gets the one that the node has told others.
func (a publicAddress) forOrigin(origin string) string {
	if a.detected && !isLoopback(origin) {
		return origin
	}
	return strings.TrimRight(a.url, "/")
}

func isLoopback(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return ip.IsLoopback() || strings.EqualFold(u.Hostname(), "localhost")
}

// OriginInput has an operation know the address that it was asked at.
type OriginInput struct{ origin string }

// Resolve implements huma.Resolver.
func (a *OriginInput) Resolve(ctx huma.Context) []error {
	r, _ := humago.Unwrap(ctx)
	a.origin = Origin(r)
	return nil
}

// ForgeHook is where a forge is to send its webhooks.
type ForgeHook struct {
	Forge string `json:"forge" example:"GitHub"`
	URL   string `json:"url"`
}

// forgeNames are those whose webhooks are taken.
var forgeNames = []string{"GitHub", "GitLab", "Gitea"}

// ForgeHookURLs are the addresses for webhooks at a cluster's address.
func ForgeHookURLs(base string) (list []ForgeHook) {
	for _, forge := range forgeNames {
		list = append(list, ForgeHook{forge, base + "/hooks/" + strings.ToLower(forge)})
	}
	return list
}

// BadgeURL is the address of a repository's badge.
func BadgeURL(base, repo string) string {
	return base + (&url.URL{Path: "/badges/" + repo + ".svg"}).String()
}
