package https

import (
	"encoding/json"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// healthPaths need no token and return no data, so load balancers may request them over plain HTTP.
var healthPaths = []string{"/healthz", "/readyz", "/api/v1/health"}

// plainHandler responds to requests that arrive without TLS.
type plainHandler struct {
	api     http.Handler
	acme    ACME   // may be nil
	url     string // see Deps.URL
	tlsPort string // empty if the request arrived on the HTTPS port
}

// ServeHTTP redirects only reads without a token. A client that followed other redirects would work, and its owner
// would not notice that it exposes its token or its webhooks.
func (h *plainHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	read := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case h.acme != nil && h.acme.ServeChallenge(w, r):
	case read && slices.Contains(healthPaths, r.URL.Path):
		h.api.ServeHTTP(w, r)
	case read && r.Header.Get("Authorization") == "" && strings.HasPrefix(r.URL.Path, "/"):
		// Browsers would cache a permanent redirect after HTTPS is turned off.
		http.Redirect(w, r, h.origin(r)+r.URL.RequestURI(), http.StatusFound)
	default:
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(struct { // an api.Problem; an error means that the client has disconnected
			Title  string `json:"title"`
			Status int    `json:"status"`
			Code   string `json:"code"`
			Detail string `json:"detail"`
		}{"Bad Request", http.StatusBadRequest, "invalid", "this node requires HTTPS: use " + h.origin(r)})
	}
}

// origin returns the HTTPS URL that replaces the one to which the client sent r. On the HTTPS port, only the scheme
// changes, so that the client stays on this node.
func (h *plainHandler) origin(r *http.Request) string {
	u := url.URL{Scheme: "https", Host: r.Host}
	switch {
	case h.tlsPort == "" && u.Port() != "":
	case h.url != "":
		return strings.TrimRight(h.url, "/")
	case h.tlsPort != "":
		u.Host = strings.TrimSuffix(net.JoinHostPort(u.Hostname(), h.tlsPort), ":443")
	}
	return u.String()
}
